#include <phoenix/replication/detail/cluster_clock.hpp>

namespace phoenix::replication {

void cluster_clock::step(net::monotonic_time now, std::chrono::microseconds amount) noexcept {
    slew(now, {});
    time_us_ = static_cast<std::uint64_t>(
        std::max<std::int64_t>(static_cast<std::int64_t>(time_us_) + amount.count(), 1));
}

void cluster_clock::slew(net::monotonic_time now, std::chrono::microseconds amount) noexcept {
    time_us_ = at(now);
    // The fraction of a microsecond is kept, or frequent adjustments would slow the clock down.
    since_ += std::chrono::floor<std::chrono::microseconds>(now - since_);
    slew_ = amount;
}

} // namespace phoenix::replication
