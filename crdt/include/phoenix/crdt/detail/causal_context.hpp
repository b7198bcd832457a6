// The exact set of dots that a state has seen, whether live or removed.
//
//   causal_context seen;
//   seen.insert({here, 1});
//   seen.insert({here, 3});
//   seen.contains({here, 2});          // false
//   seen.join(theirs);
//
// A dot identifies a write by its replica and a counter. For each replica, the context stores intervals of counters
// (only one if there are no gaps). The context also gives each replica a slot, a small number that dot stores use in
// place of the full replica id. Slots affect neither `==` nor the serialized form. A context holds at most 65,535
// replicas and 2^47 - 1 dots per replica; beyond that, insert() and join() throw errc::limit_exceeded and add no dots.
// Source: P. S. Almeida, A. Shoker, C. Baquero, Delta State Replicated Data Types (2018), section 7.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/compact_dot.hpp>
#include <phoenix/crdt/detail/dot_intervals.hpp>
#include <phoenix/crdt/detail/one_or_many.hpp>
#include <phoenix/crdt/detail/slot_array.hpp>
#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::crdt {

class causal_context {
public:
    causal_context() = default;
    // Defined out of line, because copies and assignments are rare and their code is slow to compile.
    causal_context(const causal_context& other);
    causal_context& operator=(const causal_context& other);
    causal_context& operator=(causal_context&& other) noexcept;
    causal_context(causal_context&&) noexcept = default;
    ~causal_context() = default;

    [[nodiscard]] bool contains(const dot& d) const noexcept {
        const auto slot = find_slot(d.replica);
        return slot != detail::no_slot && entries_[slot].known.contains(d.counter);
    }

    /// The highest counter among the seen dots of `replica`; 0 if there is none.
    [[nodiscard]] std::uint64_t max(const replica_id& replica) const noexcept;

    /// The highest counter up to which all dots of `replica` have been seen.
    [[nodiscard]] std::uint64_t floor(const replica_id& replica) const noexcept;

    [[nodiscard]] bool empty() const noexcept;

    /// Includes the counters that writers have skipped, so it is no measure of the size of a state.
    [[nodiscard]] std::uint64_t count() const noexcept {
        std::uint64_t sum = 0;
        for (const entry& each : entries_) {
            sum += each.known.count();
        }
        return sum;
    }

    void insert(const dot& d) { insert(d.replica, d.counter, d.counter); }

    void insert(const replica_id& replica, std::uint64_t first, std::uint64_t last);
    void join(const causal_context& other);

    [[nodiscard]] bool includes(const causal_context& other) const noexcept;

    /// Returns the dots that `other` lacks.
    [[nodiscard]] causal_context without(const causal_context& other) const;

    /// Returns the dots that both contexts contain.
    [[nodiscard]] causal_context common_with(const causal_context& other) const;

    /// Returns the dots of `watermark` that this context lacks. A closed entry counts only for its own replica.
    [[nodiscard]] causal_context missing(const dot_vector& watermark) const;

    /// Returns the dots of `watermark` that `other` has, and this context lacks.
    [[nodiscard]] causal_context missing(const dot_vector& watermark, const causal_context& other) const;

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const;

    friend bool operator==(const causal_context& a, const causal_context& b) noexcept {
        return a.includes(b) && b.includes(a);
    }

    /// Calls visit(replica, first, last) for each interval, sorted by replica and counter.
    template <class Visitor>
    void for_each_interval(Visitor&& visit) const {
        for (const detail::replica_slot slot : sorted_slots()) {
            for (const detail::interval& each : entries_[slot].known) {
                visit(entries_[slot].replica, each.first, each.last);
            }
        }
    }

    void write(byte_writer& out) const;
    [[nodiscard]] static causal_context read(byte_reader& in);

    // --- The functions below are for dot stores. They expect valid slots of this context, and do not check them.

    [[nodiscard]] std::size_t slot_count() const noexcept { return entries_.size(); }

    /// Returns the interval of a context with one slot and one interval; otherwise null. May also return null if the
    /// context once held more.
    [[nodiscard]] const detail::interval* only_interval() const noexcept {
        const entry* const only = entries_.only();
        return only != nullptr ? only->known.only() : nullptr;
    }

    [[nodiscard]] const replica_id& replica(detail::replica_slot slot) const noexcept {
        return entries_[slot].replica;
    }

    /// Returns the replica's slot, or `no_slot` if it has none.
    [[nodiscard]] detail::replica_slot find_slot(const replica_id& replica) const noexcept {
        if (entries_.size() <= most_scanned) [[likely]] {
            for (std::size_t slot = 0; slot < entries_.size(); ++slot) {
                if (entries_[slot].replica == replica) {
                    return static_cast<detail::replica_slot>(slot);
                }
            }
            return detail::no_slot;
        }
        return find_slot_sorted(replica);
    }

    /// Throws errc::limit_exceeded if there are too few slots for the replicas of `other`.
    void expect_room(const causal_context& other) const {
        if (entries_.size() + other.entries_.size() > detail::max_replicas) [[unlikely]] {
            expect_room_for_new(other);
        }
    }

    /// Returns the replica's slot. Assigns a slot first if the replica has none.
    [[gnu::always_inline]] detail::replica_slot slot_of(const replica_id& replica) {
        const entry* const only = entries_.only();
        if (only != nullptr && only->replica == replica) [[likely]] {
            return 0;
        }
        if (entries_.empty()) {
            entries_.grow().replica = replica;
            return 0;
        }
        return find_or_add_slot(replica);
    }

    [[nodiscard, gnu::always_inline]] bool contains(detail::compact_dot d) const noexcept {
        return entries_[d.slot()].known.contains(d.counter());
    }

    [[nodiscard]] const detail::dot_intervals& known(detail::replica_slot slot) const noexcept {
        return entries_[slot].known;
    }

    void join(detail::replica_slot slot, const detail::dot_intervals& theirs) {
        entries_[slot].known.join(theirs);
    }

    /// Reserves memory, so that join() with the same arguments cannot throw.
    void make_room(detail::replica_slot slot, const detail::dot_intervals& theirs) {
        entries_[slot].known.make_room(theirs);
    }

    /// True if drop_unused() could drop anything. `lowest` has the lowest live counter of each slot, or a number above
    /// `max_counter` if there is none.
    [[nodiscard]] bool has_unused(std::span<const std::uint64_t> lowest) const noexcept;

    /// Drops the intervals that `earlier` includes, and that lie below its lowest live dot of their replica. They must
    /// also lie in `watermark`, unless that is null. `lowest` is as above, for the slots of `earlier`; it may be empty
    /// if there are no live dots. Replicas keep their slots. Returns true if any dots were dropped.
    bool drop_unused(const causal_context& earlier, std::span<const std::uint64_t> lowest,
                     const dot_vector* watermark) noexcept;

    /// Lets new replicas take over the slots that have no dots. Precondition: nothing refers to these slots.
    void release_empty_slots() noexcept;

    /// Removes `d` if it is the highest dot of its replica.
    void remove_max(detail::compact_dot d) noexcept { entries_[d.slot()].known.remove_max(d.counter()); }

    void insert(detail::compact_dot d) { entries_[d.slot()].known.insert(d.counter()); }

    [[gnu::always_inline]] void insert(detail::replica_slot slot, detail::interval added) {
        entries_[slot].known.insert(added);
    }

    /// Inserts dots in any order. Their slots refer to the context `named`, not to this context.
    void insert(std::vector<detail::compact_dot> dots, const causal_context& named);

    /// Marks the next dot of the replica in `slot` as seen, and returns an interval that ends with its counter.
    ///
    /// Under a dot_clock, the counter may jump. The interval then also has the *gap*: the counters since the replica's
    /// previous dot here. The delta must include it, or each write would leave an interval of its own in all contexts.
    ///
    /// The gap must have no dot that was ever used in this object. Another write may have replaced that dot, and a
    /// receiver that lacks this write would show neither. The replica's highest dot here is its previous one if it has
    /// a live dot, since drop_unused() then keeps the last interval. Otherwise, higher ones may have been forgotten.
    template <class HasLiveDot>
    [[gnu::always_inline]] detail::interval mint(detail::replica_slot slot, HasLiveDot&& has_live_dot) {
        entry& writer = entries_[slot];
        const detail::interval minted = next_dots(writer.replica, writer.known.max(), has_live_dot);
        writer.known.insert(minted);
        return minted;
    }

    /// Returns the result of mint() for a writer whose highest counter is `previous`.
    template <class HasLiveDot>
    [[nodiscard, gnu::always_inline]] static detail::interval
    next_dots(const replica_id& writer, std::uint64_t previous, HasLiveDot&& has_live_dot) {
        if (previous >= detail::max_counter) [[unlikely]] {
            refuse_more_dots();
        }
        detail::interval minted{previous + 1, previous + 1};
        if (dot_clock* const clock = dot_clock::of(writer)) {
            minted.last = clock->next(previous);
            if (minted.last > detail::max_counter) [[unlikely]] {
                refuse_more_dots();
            }
            if (previous == 0) {
                minted.first = minted.last;
            } else if (previous < clock->forgotten && !has_live_dot()) {
                minted.first = std::min(clock->forgotten + 1, minted.last);
            }
        }
        return minted;
    }

    [[nodiscard]] dot expand(detail::compact_dot d) const noexcept {
        return {entries_[d.slot()].replica, d.counter()};
    }

    /// The slots of all replicas that have dots, sorted by replica.
    [[nodiscard]] detail::slot_array sorted_slots() const {
        return has_one_writer() ? detail::slot_array::only(0) : sort_slots();
    }

private:
    struct entry {
        replica_id replica;
        detail::dot_intervals known;

        [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const { return meter(known); }

        void write(byte_writer& out) const;
    };

    [[nodiscard]] bool has_one_writer() const noexcept {
        return entries_.size() == 1 && !entries_[0].known.empty();
    }

    static constexpr std::size_t most_scanned = 8;

    [[noreturn]] static void refuse_more_dots();
    void expect_room_for_new(const causal_context& other) const;
    [[noreturn]] static void refuse_more_replicas();
    [[nodiscard]] detail::replica_slot find_slot_sorted(const replica_id& replica) const noexcept;
    detail::replica_slot add_slot(const replica_id& replica);
    detail::replica_slot reuse_slot(const replica_id& replica);
    void index_slot(detail::replica_slot slot);
    detail::replica_slot find_or_add_slot(const replica_id& replica);
    [[nodiscard]] detail::slot_array sort_slots() const;

    detail::one_or_many<entry> entries_;
    /// All slots except released ones, sorted by replica. Used only if there are more than `most_scanned` slots.
    std::vector<detail::replica_slot> by_replica_;
};

extern template causal_context::entry& detail::one_or_many<causal_context::entry>::grow_many();

} // namespace phoenix::crdt
