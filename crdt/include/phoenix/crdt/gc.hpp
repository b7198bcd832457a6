// Concepts for types whose data can be removed and then forgotten, so that only live data takes up memory.
//
//   theirs.join(mine.remove_all(here));     // readers see nothing, but the state remembers what was removed
//   const T stable = mine;
//   ...                                     // `stable` becomes stable, as defined below
//   mine.collect(stable, here);              // the state is bottom again
//   T again;
//   again.start_above(mine.start());        // its writes get numbers that `here` has never used for this object
//
// An earlier state of an object is stable once two conditions hold. First, every replica that may still write has
// joined that state. Second, all of them have everything that any of them wrote before it joined the state. A node
// (replication/node.hpp) finds stable states and calls the functions below by itself. All of these concepts are
// optional. laws.hpp checks a type against all rules in this file.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::crdt {

/// Upper bounds for the numbers that a replica has used in forgotten data: its dot counters and its counter totals.
/// Other replicas may still remember these numbers as removed, so new writes must get higher ones.
struct used_numbers {
    std::uint64_t dots = 0;
    std::uint64_t totals = 0;

    void raise(const used_numbers& other) noexcept {
        dots = std::max(dots, other.dots);
        totals = std::max(totals, other.totals);
    }

    friend bool operator==(const used_numbers&, const used_numbers&) = default;
};

/// `collect(stable, here)` drops the record of each removal that `stable` contains. Readers see no difference, and each
/// replica can forget independently. `has_garbage()` is true if and only if collect() or retire() could drop anything;
/// for a removed object, it may ignore retire().
template <class T>
concept collectable = delta_crdt<T> && requires(T& mine, const T& stable, const replica_id& here) {
    { stable.has_garbage() } -> std::same_as<bool>;
    mine.collect(stable, here);
};

/// A type that keeps a record for each removal, so that an object can be large although readers see little or nothing.
/// It declares `static constexpr bool has_tombstones = true`. A node then collects inside removed objects, too.
template <class T>
concept keeps_tombstones = collectable<T> && T::has_tombstones;

/// `has_writes_of(writer)` is true if the state contains data from that replica, or the record that such data was
/// removed. A node keeps these records for as long as a former member may return with the removed write.
/// Without this function, it keeps all records of the type for that long.
template <class T>
concept attributable = collectable<T> && requires(const T& value, const replica_id& writer) {
    { value.has_writes_of(writer) } -> std::same_as<bool>;
};

/// Some data is invisible, but still affects later writes: the deadline of a removed object, for example. All replicas
/// must drop such data, so `retire(here, stable)` removes it with an ordinary write and returns the delta.
template <class T>
concept retiring = collectable<T> && requires(T& mine, const replica_id& here, const T& stable) {
    { mine.retire(here, stable) } -> std::same_as<T>;
};

/// A type whose objects can be removed, and created again.
///
/// - `remove_all(here)` removes everything that this replica has seen, and returns the delta. Concurrent writes
///   survive.
/// - `is_removed()` is true if readers see nothing. It must take constant time.
/// - `start_above(numbers)` sets lower bounds: this replica's first dot and first counter total will exceed them.
///   `start()` returns these bounds. collect() raises them at least to the numbers that this replica used in dropped
///   data. The bounds are local: they are neither compared nor encoded.
/// - `keep_only(writers)` drops the live data of replicas that are not in `writers`, as if that data had never arrived.
///   Removals are kept. `writers` must be sorted.
template <class T>
concept removable =
    collectable<T> && requires(T& mine, const T& value, const replica_id& here, const used_numbers& numbers,
                               std::span<const replica_id> writers) {
        { mine.remove_all(here) } -> std::same_as<T>;
        { value.is_removed() } -> std::same_as<bool>;
        { value.start() } -> std::same_as<used_numbers>;
        mine.start_above(numbers);
        mine.keep_only(writers);
    };

/// Saves the bounds of start(), which the encoding of a state lacks. A type that consists of several removable parts
/// can have members with the names of these two functions, so that each part gets its own bounds back instead of the
/// highest.
template <class T>
void write_start(byte_writer& out, const T& state) {
    if constexpr (requires { state.write_start(out); }) {
        state.write_start(out);
    } else if constexpr (removable<T>) {
        out.write_varint(state.start().dots);
        out.write_varint(state.start().totals);
    }
}

/// Reads the bounds of a type that has no write_start() of its own.
[[nodiscard]] inline used_numbers read_used_numbers(byte_reader& in) {
    const std::uint64_t dots = in.read_varint();
    return {dots, in.read_varint()};
}

template <class T>
void read_start(byte_reader& in, T& state) {
    if constexpr (requires { state.read_start(in); }) {
        state.read_start(in);
    } else if constexpr (removable<T>) {
        state.start_above(read_used_numbers(in));
    }
}

/// A type whose counters can be folded: the shares (totals) of a node's earlier runs are merged into one new share.
///
/// Folding takes two writes, and each returns its delta. With a single write, a concurrent reset would miss the new
/// share. `prepare_fold(here)` creates the share, which does not affect the value yet. Once a replica has joined this
/// delta, any reset by that replica covers the new share too. `complete_fold(here)` replaces the former shares by the
/// new share, unless they have changed in the meantime. Call complete_fold() only after all replicas have joined the
/// first delta, and after this replica has joined everything that they wrote before that. A fold may cover only a part
/// of a large state, so prepare another one after each that has changed anything.
template <class T>
concept foldable = removable<T> && requires(T& mine, const replica_id& here) {
    { mine.prepare_fold(here) } -> std::same_as<T>;
    { mine.complete_fold(here) } -> std::same_as<T>;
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
