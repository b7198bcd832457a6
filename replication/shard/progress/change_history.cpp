#include <phoenix/replication/shard/progress/change_history.hpp>

#include <phoenix/config.hpp>

#include <algorithm>
#include <ranges>

namespace phoenix::replication {

void change_history::add(std::uint64_t changes, const batch_vector& batches) {
    PHOENIX_ASSERT(last() < changes, "changes are numbered in ascending order", last(), changes);
    marks_.push_back({changes, batches});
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
    marks_.erase(marks_.begin() + static_cast<std::ptrdiff_t>(std::ranges::min(inner, {}, cost_of)));
}

std::uint64_t change_history::find(const batch_vector& has) const noexcept {
    const auto known = std::ranges::find_if(std::views::reverse(marks_),
                                            [&](const mark& each) { return each.batches.leq(has); });
    return known != marks_.rend() ? known->changes : 0;
}

} // namespace phoenix::replication
