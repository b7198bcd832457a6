// The rate at which a peer acknowledges bytes. It sizes the send window of a link.
//
//   rate.advance(now, round_trip);
//   rate.add(acknowledged_bytes);
//   const std::uint64_t window = std::max(window_min, rate.recent_bytes());
//
// Bytes are counted in periods of two round trips plus a quarter of a second. A window of that many bytes keeps the link
// busy, and grows exponentially while the link has room. It also empties within a period. Any further backlog stays in
// the log, where a state transfer can still replace it. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace phoenix::replication {

class delivery_rate {
public:
    /// Begins a new period if it is time, and only then calls round_trip().
    template <class RoundTrip>
    void advance(net::monotonic_time now, const RoundTrip& round_trip) {
        if (now >= ends_) {
            previous_ = now - ends_ < period_ ? current_ : 0;
            current_ = 0;
            period_ = 2 * round_trip() + margin;
            ends_ = net::later(now, period_);
        }
    }

    void add(std::uint64_t bytes) noexcept { current_ += bytes; }

    /// The bytes of this period or of the previous one, whichever has more.
    [[nodiscard]] std::uint64_t recent_bytes() const noexcept { return std::max(previous_, current_); }

    [[nodiscard]] double bytes_in(std::chrono::duration<double> time) const noexcept {
        return static_cast<double>(recent_bytes()) * (time / period_);
    }

private:
    static constexpr net::nanoseconds margin = std::chrono::milliseconds(250);

    net::nanoseconds period_ = margin;
    net::monotonic_time ends_{};
    std::uint64_t previous_ = 0;
    std::uint64_t current_ = 0;
};

} // namespace phoenix::replication
