#include <phoenix/crdt/detail/dot_intervals.hpp>

namespace phoenix::crdt::detail {

template interval& one_or_many<interval>::grow_many();

std::uint64_t dot_intervals::sum() const noexcept {
    std::uint64_t all = 0;
    for (const interval& each : parts_) {
        all += each.size();
    }
    return all;
}

std::uint64_t dot_intervals::sum_common(const dot_intervals& other) const noexcept {
    std::uint64_t all = 0;
    for_each_common(other, [&](const interval& each) { all += each.size(); });
    return all;
}

dot_intervals::storage::const_iterator dot_intervals::upper_bound(std::uint64_t counter) const noexcept {
    if (parts_.empty() || parts_.back().first <= counter) {
        return parts_.end();
    }
    // This binary search avoids branches: with scattered dots, half of the branches would be mispredicted.
    const interval* from = parts_.begin();
    for (std::size_t count = parts_.size(); count > 1; count -= count / 2) {
        from = from[count / 2].first <= counter ? from + count / 2 : from;
    }
    return from + (from->first <= counter ? 1 : 0);
}

void dot_intervals::insert_anywhere(interval added) {
    interval* const only = parts_.only();
    if (only != nullptr && added.first <= only->last + 1 && only->first <= added.last + 1) {
        *only = {std::min(only->first, added.first), std::max(only->last, added.last)};
    } else {
        insert_among_many(added);
    }
}

[[gnu::noinline]] void dot_intervals::insert_among_many(interval added) {
    // The common case: a replica's next dot is higher than all known ones.
    if (parts_.back().last < added.first) {
        if (parts_.back().last + 1 == added.first) {
            parts_.back().last = added.last;
        } else {
            parts_.push_back(added);
        }
        return;
    }
    // Merge all intervals that overlap or touch `added`: those in [from, to).
    auto from = parts_.begin() + (upper_bound(added.first) - parts_.begin());
    if (from != parts_.begin() && added.first <= (from - 1)->last + 1) {
        --from;
    }
    auto to = from;
    while (to != parts_.end() && to->first <= added.last + 1) {
        added.first = std::min(added.first, to->first);
        added.last = std::max(added.last, to->last);
        ++to;
    }
    if (from == to) {
        parts_.insert(from, added);
        return;
    }
    *from = added;
    parts_.erase(from + 1, to);
}

bool dot_intervals::only_extends(const dot_intervals& other) const noexcept {
    return !parts_.empty() && parts_.back().first <= other.parts_.front().first &&
           other.parts_.back().first <= parts_.back().last + 1;
}

void dot_intervals::reserve_for(const dot_intervals& other) {
    if (!only_extends(other)) {
        parts_.reserve(parts_.size() + other.parts_.size());
    }
}

void dot_intervals::join_parts(const dot_intervals& other) {
    if (only_extends(other)) {
        parts_.back().last = std::max(parts_.back().last, other.parts_.back().last);
        return;
    }
    // Insert the intervals one by one if they are few; else merge in place. After make_room(), this never throws.
    if (other.parts_.size() <= parts_.size() / 8 || other.parts_.size() == 1) {
        for (const interval& each : other.parts_) {
            insert(each);
        }
        return;
    }
    // Merge from the back, so that no interval is overwritten before it has moved.
    std::size_t mine = parts_.size();
    std::size_t theirs = other.parts_.size();
    parts_.append(other.parts_);
    while (theirs > 0) {
        const bool is_mine = mine > 0 && other.parts_[theirs - 1].first < parts_[mine - 1].first;
        const interval next = is_mine ? parts_[--mine] : other.parts_[--theirs];
        parts_[mine + theirs] = next;
    }
    auto last = parts_.begin();
    for (auto each = last + 1; each != parts_.end(); ++each) {
        if (each->first <= last->last + 1) {
            last->last = std::max(last->last, each->last);
        } else {
            *++last = *each;
        }
    }
    parts_.erase(last + 1, parts_.end());
    // A state that arrives in slices has many gaps until the last ones (dot_walk.hpp).
    constexpr std::size_t spare_max = 4096;
    if (parts_.capacity() > 8 * parts_.size() + spare_max) {
        parts_.shrink_to_fit();
    }
}

void dot_intervals::remove_max(std::uint64_t counter) noexcept {
    if (counter == 0 || counter != max()) {
        return;
    }
    if (parts_.back().size() == 1) {
        parts_.pop_back();
    } else {
        --parts_.back().last;
    }
}

bool dot_intervals::any_meet(const dot_intervals& other) const noexcept {
    const bool mine_are_fewer = parts_.size() <= other.parts_.size();
    const dot_intervals& few = mine_are_fewer ? *this : other;
    const dot_intervals& many = mine_are_fewer ? other : *this;
    return std::ranges::any_of(few.parts_, [&](const interval& each) {
        const auto after = many.upper_bound(each.last);
        return after != many.parts_.begin() && each.first <= (after - 1)->last;
    });
}

bool dot_intervals::includes(const interval& all) const noexcept {
    const auto after = upper_bound(all.first);
    return after != parts_.begin() && all.last <= (after - 1)->last;
}

bool dot_intervals::includes(const dot_intervals& other) const noexcept {
    return std::ranges::all_of(other.parts_, [this](const interval& each) { return includes(each); });
}

bool dot_intervals::drop_front(const dot_intervals& earlier, std::uint64_t last) noexcept {
    const auto kept = std::find_if(parts_.begin(), parts_.end(), [&](const interval& each) {
        return each.last > last || !earlier.includes(each);
    });
    if (kept == parts_.begin()) {
        return false;
    }
    if (parts_.end() - kept > 1) {
        parts_.erase(parts_.begin(), kept);
        return true;
    }
    // The fast paths need a single interval to be inline.
    storage rest;
    if (kept != parts_.end()) {
        rest.grow() = *kept;
    }
    parts_ = std::move(rest);
    return true;
}

dot_intervals dot_intervals::without(const dot_intervals& other) const {
    dot_intervals rest;
    auto cut = other.parts_.begin();
    for (interval each : parts_) {
        while (cut != other.parts_.end() && cut->last < each.first) {
            ++cut;
        }
        auto next = cut;
        while (next != other.parts_.end() && next->first <= each.last) {
            if (each.first < next->first) {
                rest.parts_.push_back({each.first, next->first - 1});
            }
            if (next->last >= each.last) {
                each.first = each.last + 1;
                break;
            }
            each.first = next->last + 1;
            ++next;
        }
        if (each.first <= each.last) {
            rest.parts_.push_back(each);
        }
    }
    return rest;
}

dot_intervals dot_intervals::common_with(const dot_intervals& other) const {
    dot_intervals common;
    for_each_common(other, [&](const interval& each) { common.parts_.push_back(each); });
    return common;
}

} // namespace phoenix::crdt::detail
