#include "sim/schedule.hpp"

#include <algorithm>
#include <tuple>

namespace phoenix::net::sim {

bool schedule::is_later(const event& a, const event& b) noexcept {
    return std::tie(a.when, a.tie, a.number) > std::tie(b.when, b.tie, b.number);
}

std::size_t schedule::free_index() {
    if (free_indices_.empty()) {
        calls_.emplace_back();
        return calls_.size() - 1;
    }
    const std::size_t position = free_indices_.back();
    free_indices_.pop_back();
    return position;
}

void schedule::push(const event& added) {
    events_.push_back(added);
    std::ranges::push_heap(events_, &is_later);
}

void schedule::run_next() {
    std::ranges::pop_heap(events_, &is_later);
    const std::size_t position = events_.back().position;
    events_.pop_back();
    // deferred_call moves the function out before running it, so the slot is free for events added during the call.
    free_indices_.push_back(position);
    calls_[position]();
}

} // namespace phoenix::net::sim
