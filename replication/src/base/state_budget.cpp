#include "base/state_budget.hpp"

#include <phoenix/replication/error.hpp>

#include <fmt/format.h>

#include <algorithm>

namespace phoenix::replication {

bool state_budget::admit(link_id link, const std::shared_ptr<const void>& state, std::size_t bytes) {
    const auto is_same = [&](const admitted_state& each) {
        return each.state.lock() == state;
    };
    if (bytes <= small_state_bytes || std::ranges::any_of(admitted_, is_same)) {
        return true;
    }
    if (!is_queued(link)) {
        queue_.push_back(link);
    }
    if (next() != link) {
        return false;
    }
    dequeue(link);
    std::erase_if(admitted_, [](const admitted_state& each) { return each.state.expired(); });
    admitted_.push_back({state, bytes});
    return true;
}

std::optional<link_id> state_budget::next() const noexcept {
    if (queue_.empty()) {
        return std::nullopt;
    }
    std::size_t used = 0;
    for (const admitted_state& each : admitted_) {
        used += each.state.expired() ? 0 : each.bytes;
    }
    return used <= bytes_max_ ? std::optional(queue_.front()) : std::nullopt;
}

bool state_budget::is_queued(link_id link) const noexcept {
    return std::ranges::contains(queue_, link);
}

void state_budget::dequeue(link_id link) noexcept {
    std::erase(queue_, link);
}

void state_budget::check_progress(net::nanoseconds idle) const {
    if (!queue_.empty() && idle > idle_max) {
        throw_error(
            errc::limit_exceeded,
            fmt::format("expected progress with a large object within {} s, since clients wait for memory, "
                        "found none: read faster, or raise the member's session.client_bytes_max",
                        idle_max.count()));
    }
}

} // namespace phoenix::replication
