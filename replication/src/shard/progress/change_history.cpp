#include "shard/progress/change_history.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

namespace phoenix::replication {

void change_history::add(std::uint64_t changes, const batch_vector& batches) {
    PHOENIX_ASSERT(last() < changes, "changes are numbered in ascending order", last(), changes);
    batch_vector added;
    for (const auto& [origin, number] : batches) {
        if (number > all_.at(origin)) {
            added.advance(origin, number);
        }
    }
    marks_.push_back({changes, std::move(added)});
    all_.merge(marks_.back().added);
    if (marks_.size() > marks_max) {
        thin_out();
    }
}

void change_history::thin_out() {
    // Removing a mark affects only peers whose vectors lie between the two adjacent marks. Such a peer needs at least
    // `lacking` changes, and would get up to `gap` redundant ones. The cost is the ratio of redundant to needed
    // changes.
    const auto cost_of = [this](std::size_t at) {
        const double gap = static_cast<double>(marks_[at + 1].changes - marks_[at - 1].changes);
        const double lacking = static_cast<double>(marks_.back().changes - marks_[at + 1].changes);
        return gap / (lacking + 1);
    };
    const auto inner = std::views::iota(std::size_t{1}, marks_.size() - 1);
    const auto removed = marks_.begin() + static_cast<std::ptrdiff_t>(std::ranges::min(inner, {}, cost_of));
    std::next(removed)->added.merge(removed->added);
    marks_.erase(removed);
}

std::uint64_t change_history::find(const batch_vector& has) const noexcept {
    const auto lacking = std::ranges::find_if(marks_, [&](const mark& each) { return !each.added.leq(has); });
    return lacking != marks_.begin() ? std::prev(lacking)->changes : 0;
}

std::size_t change_history::entries() const noexcept {
    std::size_t count = 0;
    for (const mark& each : marks_) {
        count += each.added.size();
    }
    return count;
}

} // namespace phoenix::replication
