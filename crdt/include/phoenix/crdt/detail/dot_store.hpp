// The interface of dot stores, and the helpers that they share.
//
// A dot identifies a write (replica.hpp), and a dot store maps dots to payload. The state that contains the store also
// has a causal context, which records all dots that the state has seen. A join keeps a dot if both sides hold it, or if
// one side holds it and the other side has never seen it. If the other side has seen a dot but no longer holds it, the
// dot was removed there, and the join removes it here too (P. S. Almeida et al. 2018, figure 6).
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/detail/owner.hpp>
#include <phoenix/crdt/detail/slot_array.hpp>

#include <array>
#include <concepts>
#include <cstddef>
#include <memory>
#include <span>
#include <vector>

namespace phoenix::crdt::detail {

/// Each causal context numbers its replicas; these numbers are called slots. A slot_map translates the slots of one
/// context into those of another. A replica that the other context does not know maps to `no_slot`.
class slot_map {
public:
    /// Maps the slots of `from` to those of `to`. The target context gets an empty slot for each replica that it lacks.
    [[nodiscard, gnu::always_inline]] static slot_map into(causal_context& to, const causal_context& from) {
        to.expect_room(from);
        slot_map made(from.slot_count());
        for (std::size_t slot = 0; slot < made.slots_.size(); ++slot) {
            made.slots_[slot] = to.slot_of(from.replica(static_cast<replica_slot>(slot)));
        }
        return made;
    }

    /// Like into(), but changes neither context.
    slot_map(const causal_context& from, const causal_context& to);

    /// Inverts `forward`, which maps to a context with `size` slots. If the inverse is not needed, `size` can be 0. The
    /// new map is then empty, and must not be used.
    slot_map(const slot_map& forward, std::size_t size) : slot_map(size) {
        for (std::size_t slot = 0; slot < size; ++slot) {
            slots_[slot] = no_slot;
        }
        for (std::size_t slot = 0; slot < forward.slots_.size() && size > 0; ++slot) {
            const replica_slot to = forward.slots_[slot];
            if (to != no_slot) {
                slots_[to] = static_cast<replica_slot>(slot);
            }
        }
    }

    [[nodiscard]] bool knows(compact_dot d) const noexcept { return slots_[d.slot()] != no_slot; }

    [[nodiscard]] replica_slot operator[](replica_slot slot) const noexcept { return slots_[slot]; }

    /// Precondition: knows(d).
    [[nodiscard]] compact_dot operator()(compact_dot d) const noexcept {
        return {slots_[d.slot()], d.counter()};
    }

private:
    explicit slot_map(std::size_t size) : slots_(size) {}

    slot_array slots_;
};

struct dot_changes;

/// The two sides of a join: `mine` is changed, `theirs` is only read.
class join_scope {
public:
    /// Adds the replicas of `theirs` to `mine`, and reserves the memory for finish().
    join_scope(causal_context& mine, const causal_context& theirs);

    /// Joins their context into mine, once the store has been joined. Does not throw.
    void finish() const;

    /// Replaces finish() if the store's join has thrown. Marks the dots added so far as seen, so that the state is valid.
    void finish_broken(const dot_changes& changes) const;

    /// True if their context contains the dot `mine`, whose slot refers to my context.
    [[nodiscard]] bool they_saw(compact_dot mine) const noexcept {
        const compact_dot known = to_theirs(mine);
        return known.slot() != no_slot && theirs_.contains(known);
    }

    /// Translates the dot from my context to theirs. Its slot becomes `no_slot` if their context lacks the replica.
    [[nodiscard]] compact_dot to_theirs(compact_dot mine) const noexcept {
        if (theirs_.slot_count() > most_scanned) {
            return {to_theirs_[mine.slot()], mine.counter()};
        }
        for (std::size_t slot = 0; slot < theirs_.slot_count(); ++slot) {
            if (to_mine_[static_cast<replica_slot>(slot)] == mine.slot()) {
                return {static_cast<replica_slot>(slot), mine.counter()};
            }
        }
        return {no_slot, mine.counter()};
    }

    [[nodiscard]] bool we_saw(compact_dot mine) const noexcept { return mine_.contains(mine); }

    [[nodiscard]] compact_dot to_mine(compact_dot theirs) const noexcept { return to_mine_(theirs); }

    [[nodiscard]] const slot_map& to_mine() const noexcept { return to_mine_; }

    [[nodiscard]] const causal_context& theirs() const noexcept { return theirs_; }

    [[nodiscard]] const causal_context& mine() const noexcept { return mine_; }

    /// The number of dots that both contexts have. Only these can be removed, whereas a gap makes `theirs` any size.
    [[nodiscard]] std::uint64_t common_count() const noexcept { return common_count_; }

    /// True if the two contexts have a dot in common. If not, all of `theirs` is new, and the join removes nothing.
    [[nodiscard]] bool overlap() const noexcept { return common_count_ > 0; }

private:
    static constexpr std::size_t most_scanned = 8;

    causal_context& mine_;
    const causal_context& theirs_;
    slot_map to_mine_;
    /// The inverse of `to_mine_`. Empty if their context has few slots. In that case, to_theirs() searches `to_mine_`,
    /// so that joining a small delta stays fast even if my context has many replicas.
    slot_map to_theirs_;
    std::uint64_t common_count_ = 0;
};

/// An append-only list of dots. The first four, which suffice for most writes, need no heap memory.
class dot_list {
public:
    [[gnu::always_inline]] void push_back(compact_dot d) {
        if (size_ < few_.size()) [[likely]] {
            few_[size_] = d;
        } else {
            append(d);
        }
        ++size_;
    }

    /// Reserves memory, so that appending `dots` more dots cannot throw.
    void make_room(std::size_t dots) {
        if (size_ + dots > few_.size()) [[unlikely]] {
            reserve(size_ + dots - few_.size());
        }
    }

    template <class Store>
    void make_room_for(const Store& store) {
        std::size_t dots = 0;
        store.for_each_dot([&](compact_dot) { ++dots; });
        make_room(dots);
    }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    [[nodiscard]] std::vector<compact_dot> all() const;

    [[nodiscard]] compact_dot operator[](std::size_t index) const noexcept {
        return index < few_.size() ? few_[index] : (*more_)[index - few_.size()];
    }

private:
    void append(compact_dot d);
    void reserve(std::size_t more);

    std::size_t size_ = 0;
    std::array<compact_dot, 4> few_;
    owner<std::vector<compact_dot>> more_;
};

/// The dots of large tables that were removed as a whole. See dot_index.hpp.
struct detached_dots;

struct detached_dots_deleter {
    void operator()(detached_dots* first) const noexcept;
};

using detached_list = std::unique_ptr<detached_dots, detached_dots_deleter>;

/// The dots that an operation added to a store or removed from it. The enclosing store uses them to update its index.
struct dot_changes {
    dot_list added;
    dot_list removed;
    /// Further removed dots, the latest first.
    detached_list detached;

    struct mark {
        std::size_t added;
        std::size_t removed;
        const detached_dots* detached;
    };

    [[nodiscard]] mark now() const noexcept { return {added.size(), removed.size(), detached.get()}; }

    /// Inserts the detached dots into `target`. Their slots refer to the context `named`.
    void copy_detached(causal_context& target, const causal_context& named) const;

    /// Like copy_detached(), for all removed dots.
    void copy_removed(causal_context& target, const causal_context& named) const;
};

/// The position of each replica in the sorted order that serialized states use.
class slot_ranks {
public:
    explicit slot_ranks(const causal_context& context) : written_(context), ranks_(context.slot_count()) {
        if (ranks_.size() <= 1) [[likely]] {
            ranks_[0] = 0;
        } else {
            rank_all(context);
        }
    }

    /// Ranks only the replicas of `part`. Precondition: `context` has a slot for each of them.
    slot_ranks(const causal_context& context, const causal_context& part);

    [[nodiscard]] std::uint16_t operator[](replica_slot slot) const noexcept { return ranks_[slot]; }

    /// Translates a dot for writing: in serialized form, the slot is the replica's rank.
    [[nodiscard]] compact_dot operator()(compact_dot d) const noexcept {
        return {ranks_[d.slot()], d.counter()};
    }

    void write_dot(byte_writer& out, compact_dot d) const {
        out.write_varint(ranks_[d.slot()]);
        out.write_varint(d.counter() < long_counter_min ? d.counter() : shortened(d));
    }

private:
    void rank_all(const causal_context& context);
    [[nodiscard]] std::uint64_t shortened(compact_dot d) const noexcept;

    /// The context that is written, and the one to which the slots refer.
    const causal_context& written_;
    const causal_context& named_ = written_;

    /// Uninitialized for replicas without dots.
    slot_array ranks_;
};

/// Returns true if any dot occurs more than once. May reorder the dots.
[[nodiscard]] bool has_duplicates(std::span<compact_dot> dots);

[[nodiscard]] inline compact_dot read_dot(byte_reader& in, const causal_context& context) {
    const std::size_t at = in.position();
    const std::uint64_t slot = in.read_varint();
    std::uint64_t counter = in.read_varint();
    if ((counter == 0 || counter >= long_counter_min) && slot < context.slot_count()) {
        counter = read_counter(counter, context.known(static_cast<replica_slot>(slot)).max());
    }
    if (slot >= context.slot_count() || counter > max_counter ||
        !context.contains(compact_dot(static_cast<replica_slot>(slot), counter))) {
        byte_reader::fail_at(at, "a dot that the state's context has seen");
    }
    return {static_cast<replica_slot>(slot), counter};
}

/// A container that maps dots to payload. It does not include the causal context, which records the dots seen.
///
/// If a member function throws, it may have changed some dots. `changes` then lists the dots added or removed so far.
///
/// - `join` merges `theirs` by the rule at the start of this file, and appends the added and removed dots to `changes`.
/// - `restricted(slots, wanted)` returns the part whose dots are in the context `wanted`; `slots` maps to that context.
/// - `equals(theirs, slots)` compares two stores; `slots` maps my slots to theirs.
/// - `clear(changes)` removes every dot.
template <class S>
concept dot_store = std::copyable<S> && std::default_initializable<S> &&
                    requires(S& mine, const S& theirs, const join_scope& scope, dot_changes& changes,
                             const slot_map& slots, const causal_context& context, byte_writer& out,
                             const slot_ranks& ranks, byte_reader& in, void (*visit)(compact_dot)) {
                        { theirs.empty() } -> std::same_as<bool>;
                        theirs.for_each_dot(visit);
                        mine.join(theirs, scope, changes);
                        mine.clear(changes);
                        { theirs.restricted(slots, context) } -> std::same_as<S>;
                        { theirs.equals(theirs, slots) } -> std::same_as<bool>;
                        theirs.write(out, ranks);
                        { S::read(in, context) } -> std::same_as<S>;
                    };

/// A store with a fast path for joining a delta that is unseen, and has at most one live dot. `has_only(d)` is true if
/// `d` is the store's only dot. In `join_new_dot(theirs, d)`, `d` has its slot translated to the receiving state's
/// context. If the call throws, nothing changes.
template <class S>
concept joins_new_dots = requires(S& mine, const S& theirs, compact_dot d) {
    theirs.has_only(d);
    mine.join_new_dot(theirs, d);
};

/// The stable dots of a state. A dot is stable if it has been seen by every replica that may write again.
class stable_dots {
public:
    stable_dots(const causal_context& stable, const causal_context& mine) noexcept
        : stable_(stable), mine_(mine) {}

    [[nodiscard]] bool contains(compact_dot d) const noexcept { return stable_.contains(mine_.expand(d)); }

    template <class Store>
    [[nodiscard]] bool contain_all(const Store& store) const {
        bool all = true;
        store.for_each_dot([&](compact_dot each) { all = all && contains(each); });
        return all;
    }

private:
    const causal_context& stable_;
    const causal_context& mine_;
};

/// A store in which some data is needed only as long as other replicas lag behind. `compact(stable, changes)` removes
/// such data once its dots are stable.
template <class S>
concept compactable_store =
    requires(S& mine, const stable_dots& stable, dot_changes& changes) { mine.compact(stable, changes); };

[[nodiscard]] inline bool is_wanted(compact_dot d, const slot_map& slots,
                                    const causal_context& wanted) noexcept {
    return slots.knows(d) && wanted.contains(slots(d));
}

} // namespace phoenix::crdt::detail
