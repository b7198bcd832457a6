// Concepts for types whose data can be removed and then forgotten, so that only live data takes up memory.
//
//   theirs.join(mine.remove_all(here));     // readers see nothing, but the state remembers what was removed
//   mine.forget(mine, watermark);           // the state is bottom again
//   absent.join(mine.forgotten(watermark, absent));     // a replica that has missed the removal still gets it
//
// A removal leaves a *tombstone*. A type drops its tombstones in one of two ways:
//
// - It *forgets alone* if they are all dots. The replica's *watermark*, a set of dots, then stands for them: a dot in
//   the watermark that an object has not seen was removed. No other replica needs to be present.
// - Otherwise, it waits for a *stable* state. An earlier state of an object is stable once every replica that may still
//   write has joined it, and all of them have everything that any of them wrote before it joined that state.
//
// In both cases, the replica must write under a dot_clock (dot_vector.hpp). A node (replication/node.hpp) calls the
// functions below by itself. All of these concepts are optional. laws.hpp checks a type against all rules in this file.
#pragma once

#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/replica.hpp>

#include <concepts>
#include <cstdint>
#include <vector>

namespace phoenix::crdt {

/// `collect(stable, here)` drops the record of each removal that `stable` contains, and readers see no difference. It
/// returns nothing, or else the delta of a write: a record that affects later writes, like that of a remove-wins set,
/// must go at all replicas. `has_garbage()` is true if and only if collect() or tidy() could drop anything.
template <class T>
concept collectable = delta_crdt<T> && requires(T& mine, const T& stable, const replica_id& here) {
    { stable.has_garbage() } -> std::same_as<bool>;
    mine.collect(stable, here);
};

/// Calls `mine.collect()`, and returns its delta; bottom if it has none. `stable` may be `mine`.
template <collectable T>
T collect(T& mine, const T& stable, const replica_id& here) {
    if constexpr (std::is_void_v<decltype(mine.collect(stable, here))>) {
        mine.collect(stable, here);
        return T();
    } else {
        return mine.collect(stable, here);
    }
}

/// A type that keeps a record for each removal, so that an object can be large although readers see little or nothing.
/// It declares `static constexpr bool has_tombstones = true`. A node then collects inside removed objects, too.
template <class T>
concept keeps_tombstones = collectable<T> && T::has_tombstones;

/// A type whose tombstones a watermark can stand for. Both forms of forgotten() return a delta that only removes:
///
/// - `forgotten(watermark, other)` has the dots in the watermark that `other` has seen, and this state has not.
/// - `forgotten(watermark)` has all dots in the watermark that this state has not seen. A closed entry counts only for
///   its own replica.
///
/// `forget(earlier, watermark)` drops tombstones in the watermark that `earlier`, which may be this state, had already.
/// The watermark must come from a time at which the replica had joined the deltas of all changes in `earlier`.
template <class T>
concept watermarked = collectable<T> && requires(T& mine, const T& value, const dot_vector& watermark) {
    { value.forgotten(watermark, value) } -> std::same_as<T>;
    { value.forgotten(watermark) } -> std::same_as<T>;
    mine.forget(value, watermark);
};

/// A type that needs no stable state, since forget() and tidy() drop all its garbage. It declares
/// `static constexpr bool forgets_alone = true`. Any other collectable type keeps its garbage while a member is absent.
template <class T>
concept forgets_alone = watermarked<T> && T::forgets_alone;

/// A type in which a removal can leave dots that readers do not see: the deadline of an empty object, or the floors of
/// a counter. `tidy(here)` removes those that this replica may remove at any time, and returns the delta.
template <class T>
concept tidyable = collectable<T> && requires(T& mine, const replica_id& here) {
    { mine.tidy(here) } -> std::same_as<T>;
};

/// A type whose objects can be removed, and created again.
///
/// - `remove_all(here)` removes everything that this replica has seen, and returns the delta. Concurrent writes
///   survive.
/// - `is_removed()` is true if readers see nothing. It must take constant time.
template <class T>
concept removable = collectable<T> && requires(T& mine, const T& value, const replica_id& here) {
    { mine.remove_all(here) } -> std::same_as<T>;
    { value.is_removed() } -> std::same_as<bool>;
};

/// A type whose counters can be folded. `fold(here, ended)` replaces the shares (totals) of the replicas that are closed
/// in `ended` by their sum, and returns the delta. This replica must have all their writes, and no other replica may
/// fold until it has this delta. A fold may cover only a part of a large state, so repeat it until it returns bottom.
template <class T>
concept foldable = removable<T> && requires(T& mine, const replica_id& here, const dot_vector& ended) {
    { mine.fold(here, ended) } -> std::same_as<T>;
};

struct held_rights {
    replica_id holder;
    std::uint64_t amount = 0;
};

/// A type in which replicas hold rights that no other replica may use, such as a bounded_counter.
///
/// - `find_rights(found)` appends the replicas that hold any.
/// - `take_over(here, ended)` gives `here` the rights of `ended`, and returns the delta. Call it only if `ended` writes
///   no more, and if this replica has each write of that node's ended incarnations that can still reach any replica.
///   Otherwise, rights are spent twice. For the same reason, two nodes must not take over from one at the same time.
template <class T>
concept keeps_rights = delta_crdt<T> && requires(T& mine, const T& value, const replica_id& replica,
                                                 std::vector<held_rights>& found) {
    value.find_rights(found);
    { mine.take_over(replica, replica) } -> std::same_as<T>;
};

} // namespace phoenix::crdt
