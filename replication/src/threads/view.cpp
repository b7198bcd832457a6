#include <phoenix/replication/view.hpp>

#include <phoenix/net/detail/machine_time.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/error.hpp>

#include <chrono>

namespace phoenix::replication::detail {

std::uint64_t assign_thread_number() noexcept {
    static constinit std::atomic<std::uint64_t> threads{0};
    // A shared library with hidden symbols has a variable of its own in thread_number(), but gets the same number.
    thread_local const std::uint64_t number = ++threads;
    return number;
}

hazard_table::slot& hazard_table::claim_any(const view_copy* copy) {
    for (std::size_t distance = 0; distance < lines_.size(); ++distance) {
        for (slot& each : lines_[(thread_number() + distance) % lines_.size()].slots) {
            const view_copy* expected = each.load(std::memory_order_relaxed);
            if (expected == nullptr && each.compare_exchange_strong(expected, copy)) {
                return each;
            }
        }
    }
    hazard_table* next = overflow_.load();
    if (next == nullptr) {
        auto added = std::make_unique<hazard_table>();
        if (overflow_.compare_exchange_strong(next, added.get())) {
            next = added.release();
        }
    }
    return next->claim_any(copy);
}

void hazard_table::collect(std::vector<const view_copy*>& announced) const {
    for (const hazard_table* table = this; table != nullptr; table = table->overflow_.load()) {
        for (const line& each_line : table->lines_) {
            for (const slot& each : each_line.slots) {
                if (const view_copy* const copy = each.load()) {
                    announced.push_back(copy);
                }
            }
        }
    }
}

result<> view_domain::refusal() const {
    if (!mark.is_set()) {
        return result<>::rejected(
            net::errc::loop_after_fork,
            "this node_thread belongs to the parent process, and a forked child lacks its thread: "
            "create the node_thread and its views after fork");
    }
    return result<>::rejected(errc::stopping, has_failed ? "the node has failed: " + net::message_of(failure)
                                                         : "the node_thread is stopping or has stopped");
}

std::uint64_t view_state::now() const noexcept {
    const auto steady_us = net::detail::machine_time().time_since_epoch() / std::chrono::microseconds(1);
    return static_cast<std::uint64_t>(steady_us) + domain->clock_offset.load(std::memory_order_relaxed);
}

} // namespace phoenix::replication::detail
