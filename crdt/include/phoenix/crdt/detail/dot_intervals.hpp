// The dots that a state has seen from one replica. Their counters form sorted intervals that neither overlap nor touch.
//
// Usually there is only one interval, since a write also covers the counters that it skips (causal_context::mint()).
#pragma once

#include <phoenix/crdt/detail/one_or_many.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace phoenix::crdt::detail {

struct interval {
    std::uint64_t first = 0;
    std::uint64_t last = 0;

    [[nodiscard]] std::uint64_t size() const noexcept { return last - first + 1; }

    friend bool operator==(const interval&, const interval&) = default;
};

class dot_intervals {
public:
    using storage = one_or_many<interval>;

    [[nodiscard]] bool empty() const noexcept { return parts_.empty(); }

    [[nodiscard]] bool contains(std::uint64_t counter) const noexcept {
        if (const interval* const only = parts_.only()) [[likely]] {
            return only->first <= counter && counter <= only->last;
        }
        const auto after = upper_bound(counter);
        return after != parts_.begin() && counter <= (after - 1)->last;
    }

    /// The highest counter; 0 if there is none.
    [[nodiscard]] std::uint64_t max() const noexcept {
        if (const interval* const only = parts_.only()) [[likely]] {
            return only->last;
        }
        return parts_.empty() ? 0 : parts_.back().last;
    }

    /// The last counter before the first gap; 0 if counter 1 is missing.
    [[nodiscard]] std::uint64_t floor() const noexcept {
        return !parts_.empty() && parts_.front().first == 1 ? parts_.front().last : 0;
    }

    [[nodiscard]] std::uint64_t count() const noexcept {
        const interval* const only = parts_.only();
        return only != nullptr ? only->size() : sum();
    }

    /// Returns the interval if there is exactly one, and it is stored inline; otherwise null.
    [[nodiscard]] const interval* only() const noexcept { return parts_.only(); }

    /// True if there is one inline interval and `counter` follows it. Inserting `counter` then needs no memory.
    [[nodiscard]] bool is_next(std::uint64_t counter) const noexcept {
        const interval* const only = parts_.only();
        return only != nullptr && counter == only->last + 1;
    }

    [[gnu::always_inline]] void insert(std::uint64_t counter) { insert(interval{counter, counter}); }

    [[gnu::always_inline]] void insert(interval added) {
        interval* const only = parts_.only();
        if (only != nullptr && added.first == only->last + 1) [[likely]] {
            only->last = added.last;
        } else if (parts_.empty()) {
            parts_.grow() = added;
        } else {
            insert_anywhere(added);
        }
    }

    void join(const dot_intervals& other) {
        if (const interval* const added = other.parts_.only()) [[likely]] {
            insert(*added);
        } else if (!other.empty()) {
            join_parts(other);
        }
    }

    /// Reserves memory, so that join(other) cannot throw.
    void make_room(const dot_intervals& other) {
        const interval* const mine = parts_.only();
        const interval* const theirs = other.parts_.only();
        const bool touch = mine != nullptr && theirs != nullptr && theirs->first <= mine->last + 1 &&
                           mine->first <= theirs->last + 1;
        if (!touch && !other.empty()) [[unlikely]] {
            reserve_for(other);
        }
    }

    /// Removes `counter` if it is the highest one.
    void remove_max(std::uint64_t counter) noexcept;

    /// Removes the intervals that end at or below `last`, up to the first one that `earlier` does not include. Returns
    /// true if it has removed any.
    bool drop_front(const dot_intervals& earlier, std::uint64_t last) noexcept;

    /// Calls visit(interval) for the counters that both sets contain. Takes little time if either has few intervals.
    template <class Visitor>
    void for_each_common(const dot_intervals& other, Visitor&& visit) const {
        const bool mine_are_fewer = parts_.size() <= other.parts_.size();
        const dot_intervals& many = mine_are_fewer ? other : *this;
        for (const interval& each : mine_are_fewer ? parts_ : other.parts_) {
            auto next = many.upper_bound(each.first);
            if (next != many.begin() && each.first <= (next - 1)->last) {
                --next;
            }
            for (; next != many.end() && next->first <= each.last; ++next) {
                visit(interval{std::max(each.first, next->first), std::min(each.last, next->last)});
            }
        }
    }

    [[nodiscard]] std::uint64_t count_common(const dot_intervals& other) const noexcept {
        const interval* const mine = parts_.only();
        const interval* const theirs = other.parts_.only();
        if (mine != nullptr && theirs != nullptr) [[likely]] {
            const interval both{std::max(mine->first, theirs->first), std::min(mine->last, theirs->last)};
            return both.first <= both.last ? both.size() : 0;
        }
        return sum_common(other);
    }

    /// True if the two sets have a counter in common.
    [[nodiscard]] bool meets(const dot_intervals& other) const noexcept {
        const interval* const mine = parts_.only();
        const interval* const theirs = other.parts_.only();
        if (mine != nullptr && theirs != nullptr) [[likely]] {
            return mine->first <= theirs->last && theirs->first <= mine->last;
        }
        return any_meet(other);
    }

    [[nodiscard]] bool includes(const dot_intervals& other) const noexcept;
    [[nodiscard]] dot_intervals without(const dot_intervals& other) const;
    [[nodiscard]] dot_intervals common_with(const dot_intervals& other) const;

    [[nodiscard]] storage::const_iterator begin() const noexcept { return parts_.begin(); }

    [[nodiscard]] storage::const_iterator end() const noexcept { return parts_.end(); }

    [[nodiscard]] std::size_t interval_count() const noexcept { return parts_.size(); }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(parts_); }

    friend bool operator==(const dot_intervals& a, const dot_intervals& b) noexcept {
        return std::equal(a.begin(), a.end(), b.begin(), b.end());
    }

private:
    /// True if joining `other` changes at most the end of the last interval. This is the case for a delta that replaces
    /// earlier writes of the same replica, and arrives in order. Precondition: `other` is not empty.
    [[nodiscard]] bool only_extends(const dot_intervals& other) const noexcept;

    void insert_anywhere(interval added);
    void insert_among_many(interval added);
    void reserve_for(const dot_intervals& other);
    void join_parts(const dot_intervals& other);
    [[nodiscard]] bool any_meet(const dot_intervals& other) const noexcept;
    [[nodiscard]] std::uint64_t sum() const noexcept;
    [[nodiscard]] std::uint64_t sum_common(const dot_intervals& other) const noexcept;
    [[nodiscard]] bool includes(const interval& all) const noexcept;

    /// Returns the first interval that starts after `counter`.
    [[nodiscard]] storage::const_iterator upper_bound(std::uint64_t counter) const noexcept;

    storage parts_;
};

extern template interval& one_or_many<interval>::grow_many();

} // namespace phoenix::crdt::detail
