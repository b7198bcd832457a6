// Concepts for replicated types: join-semilattices whose mutators return deltas.
//
//   static_assert(delta_crdt<or_set<std::string>>);
//   auto delta = mine.add(here, "tea");     // changes `mine`, returns the change
//   theirs.join(delta);                     // any number of times, in any order, alone or in groups
//
// If a type is `decomposable`, replicas need not store deltas. Each sends a digest and receives the changes it lacks:
//
//   theirs.join(mine.delta_since(theirs.digest(seed)));
//
// Your own types must satisfy `delta_crdt`; the concepts after it are optional. Check your types with laws.hpp. Objects
// are not synchronized: use each one in one thread at a time. Sources: M. Shapiro et al., Conflict-free Replicated Data
// Types (2011); P. S. Almeida et al., Delta State Replicated Data Types (2018); V. Enes et al., Efficient
// Synchronization of State-based CRDTs (2019).
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::crdt {

/// A default-constructed value is bottom, the empty state. `a.join(b)` makes `a` the least upper bound of `a` and `b`.
/// `a.leq(b)` is true if `b` contains everything that `a` contains, so that joining `a` into `b` would change nothing.
template <class T>
concept lattice = std::regular<T> && requires(T& mine, const T& theirs) {
    mine.join(theirs);
    { theirs.leq(theirs) } -> std::convertible_to<bool>;
};

/// A lattice with a serialized form (bytes.hpp). Its changes are sent as states, called deltas.
template <class T>
concept delta_crdt = lattice<T> && byte_value<T>;

/// `delta_and_merge(theirs)` joins `theirs` and returns the smallest state that would have had the same effect.
template <class T>
concept delta_reporting_crdt = lattice<T> && requires(T& mine, const T& theirs) {
    { mine.delta_and_merge(theirs) } -> std::same_as<T>;
};

/// Joins `theirs` into `mine` and returns the part that was new. Returns all of `theirs` if `T` is not a
/// delta_reporting_crdt.
template <lattice T>
[[nodiscard]] T delta_and_merge(T& mine, const T& theirs) {
    if constexpr (delta_reporting_crdt<T>) {
        return mine.delta_and_merge(theirs);
    } else {
        mine.join(theirs);
        return theirs;
    }
}

/// `compact(stable)` drops tombstones and other data that is needed only as long as some replicas lag behind. Readers
/// see no difference, and compact() returns no delta.
///
/// `stable` is the object's own state, now or at an earlier moment. Each replica that may write again, even one that is
/// disconnected now, must have joined `stable`. In addition, the object must contain everything that these replicas
/// wrote before they joined `stable`. Otherwise, removed data can reappear on all replicas.
template <class T>
concept compactable = lattice<T> && requires(T& mine, const T& stable) { mine.compact(stable); };

/// Does nothing if the type has no compact().
template <lattice T>
void compact(T& mine, const T& stable) {
    if constexpr (compactable<T>) {
        mine.compact(stable);
    }
}

/// Writes the state without the data that compact() may drop. Replicas with the same content therefore write the same
/// bytes, whether they have compacted or not. A type may provide a member of the same name.
template <delta_crdt T>
void write_content(byte_writer& out, const T& value) {
    if constexpr (requires { value.write_content(out); }) {
        value.write_content(out);
    } else if constexpr (compactable<T>) {
        T kept = value;
        kept.compact(value);
        write_value(out, kept);
    } else {
        write_value(out, value);
    }
}

/// A type that can hold fields which only a later release knows, and can join (record.hpp).
template <class T>
concept has_extensible_fields = requires(T& mine, const T& part) {
    { part.unknown_fields() } -> std::same_as<T>;
    mine.drop_unknown_fields(part);
};

/// Returns the part of the state that lies in unknown fields; bottom if there is none. write_content() omits it.
template <lattice T>
[[nodiscard]] T unknown_fields(const T& state) {
    if constexpr (has_extensible_fields<T>) {
        return state.unknown_fields();
    } else {
        return T();
    }
}

/// Frees `part`, an earlier result of unknown_fields(). The caller must then join the state of a replica that knows the
/// fields and has joined `part`. That one state replaces the many deltas in `part`.
template <lattice T>
void drop_unknown_fields(T& state, const T& part) {
    if constexpr (has_extensible_fields<T>) {
        state.drop_unknown_fields(part);
    }
}

/// Calls edit(editor) and joins all changes into `delta`. The editor offers the type's mutators, but they take no
/// `here` argument: `edit(hits, here, delta, [](auto counter) { counter.increment(3); })`.
template <lattice T, class Edit>
void edit(T& state, const replica_id& here, T& delta, Edit&& edit) {
    if constexpr (requires { state.edit(here, delta, std::forward<Edit>(edit)); }) {
        state.edit(here, delta, std::forward<Edit>(edit));
    } else if constexpr (requires { typename T::editor; }) {
        std::forward<Edit>(edit)(typename T::editor(state, here, delta));
    } else {
        static_assert(false, "edit() expects a type with an editor: use change(), whose function returns the "
                             "delta, or give the type an editor (crdt/detail/state_editor.hpp)");
    }
}

/// True if the state is bottom. A type may provide a faster member of the same name.
template <lattice T>
[[nodiscard]] bool is_bottom(const T& value) {
    if constexpr (requires { value.is_bottom(); }) {
        return value.is_bottom();
    } else {
        return value == T();
    }
}

/// Fails to compile unless `T` is a delta_crdt. The error message names the missing requirement.
template <class T>
constexpr void require_delta_crdt() {
    static_assert(std::regular<T>, "a state must be default-constructible, copyable and comparable with ==");
    static_assert(
        requires(T& mine, const T& theirs) { mine.join(theirs); },
        "a state needs a member: void join(const T& theirs)");
    static_assert(
        requires(const T& mine) {
            { mine.leq(mine) } -> std::convertible_to<bool>;
        }, "a state needs a member: bool leq(const T& theirs) const");
    static_assert(
        byte_value<T>,
        "a state must be serializable: void write(byte_writer&) const and static T read(byte_reader&)");
}

/// A lattice with digests, which are short descriptions of states. `x.delta_since(y.digest())` returns a delta. Joining
/// it into `y` has the same effect as joining all of `x`, but the delta contains little that `y` already has.
/// decompose() splits a state into its join-irreducible parts: those that cannot be split further.
///
/// Most types put hashes into the digest of a large state. If the hashes of different data collide, the delta misses a
/// change. The probability is below 2^-30. These types also have `digest(seed)`. Use a new random seed for each digest,
/// so that the next delta contains the missed change.
///
/// All causal types and sequences share one kind of digest (detail/causal_digest.hpp). lww_map, grow_set and
/// two_phase_set share another (entry_hashes.hpp). The digests of counters and of min and max registers are copies of
/// the state. The digest of an operation_log lists the dots of all operations in the log.
template <class T>
concept decomposable = delta_crdt<T> && requires(const T& value) {
    typename T::digest_type;
    { value.digest() } -> std::same_as<typename T::digest_type>;
    { value.delta_since(value.digest()) } -> std::same_as<T>;
    { value.decompose() } -> std::same_as<std::vector<T>>;
} && byte_value<typename T::digest_type>;

/// Returns the digest of a state. Any hashes in the digest depend on `seed`.
template <decomposable T>
[[nodiscard]] typename T::digest_type digest(const T& value, std::uint64_t seed) {
    if constexpr (requires { value.digest(seed); }) {
        return value.digest(seed);
    } else {
        return value.digest();
    }
}

/// Writes the digest of a state in canonical bytes.
template <class T>
[[gnu::cold]] void encode_digest(byte_writer& out, const T& value, std::uint64_t seed) {
    static_assert(decomposable<T>);
    encode(out, digest(value, seed));
}

/// Decodes a replica's digest, and writes the delta that the replica lacks. Throws decode_error for invalid bytes.
template <class T>
[[gnu::cold]] void encode_delta_since(byte_writer& out, const T& value, std::span<const std::byte> digest) {
    static_assert(decomposable<T>);
    encode(out, value.delta_since(decode<typename T::digest_type>(digest)));
}

/// A type that can represent a mutator call as a value, so that the call can be queued, stored, grouped and replayed.
/// `operation` is usually a std::variant of structs named like the mutators, for example or_set<int>::operations::add.
/// `apply(here, operation)` has the effect of calling the mutator as replica `here`.
template <class T>
concept operable = delta_crdt<T> && byte_value<typename T::operation> &&
                   requires(T& mine, const replica_id& here, const typename T::operation& what) {
                       { mine.apply(here, what) } -> std::same_as<T>;
                   };

} // namespace phoenix::crdt
