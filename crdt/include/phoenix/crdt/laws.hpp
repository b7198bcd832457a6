// Checks that a type obeys the laws of CRDTs. Works for any type, including your own, and with any test framework.
//
//   laws::subject<my_type> mine{.mutate = [](my_type& state, const replica_id& here, laws::random_source& random) {
//       return state.add(here, random.below(10));
//   }};
//   const auto report = laws::check_all(mine);
//   BOOST_TEST(report.all_hold(), laws::to_string(report));
//
// Each law is checked on random histories of a few replicas. For a broken law, the report contains the shortest failing
// history that was found, and the states involved. A law also counts as broken if a mutator throws. The `*_laws`
// functions return the laws themselves, for use with another generator such as RapidCheck.
// `law.judge(history, replicas, seed)` describes the violation, if any. Draw its steps from `law.kinds`.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/crdt/report.hpp>
#include <phoenix/crdt/state.hpp>

#include <iterator>
#include <vector>

namespace phoenix::crdt::laws {

namespace detail {

[[nodiscard]] std::vector<law> lattice_laws(const any_subject& of);
[[nodiscard]] std::vector<law> delta_laws(const any_subject& of);
[[nodiscard]] std::vector<law> decomposition_laws(const any_subject& of);
[[nodiscard]] std::vector<law> convergence_laws(const any_subject& of);
[[nodiscard]] std::vector<law> bytes_laws(const any_subject& of);
[[nodiscard]] std::vector<law> gc_laws(const any_subject& of);

} // namespace detail

/// The laws of join(): commutativity, associativity, idempotency, bottom (joining an empty state changes nothing) and
/// order (`a.leq(b)` is true if and only if joining `a` into `b` changes nothing).
template <lattice T>
[[nodiscard]] std::vector<law> lattice_laws(const subject<T>& of) {
    return detail::lattice_laws(detail::erase(of));
}

/// The laws of mutators and deltas:
/// - inflation: a state contains everything that it contained before a mutator was called.
/// - delta_equals_state: joining the delta into the earlier state gives the later one.
/// - delta_groups: the join of all deltas equals the join of all replicas.
/// - compaction: compact() never changes the visible content, even after later changes.
/// - delta_and_merge, if the type has it: the result contains exactly the part of the argument that was new.
template <delta_crdt T>
[[nodiscard]] std::vector<law> delta_laws(const subject<T>& of) {
    return detail::delta_laws(detail::erase(of));
}

/// The laws of the concept `decomposable`:
/// - parts, parts_are_irreducible: a state is the join of its parts, and no part is the join of others.
/// - digest: two digests are equal if and only if their states are equal.
/// - delta_since: joining `a.delta_since(b.digest())` into `b` has the same effect as joining all of `a`.
/// - delta_since_is_least: that delta contains nothing that `b` already has. The law need not hold for large states,
///   whose digests contain hashes.
template <decomposable T>
[[nodiscard]] std::vector<law> decomposition_laws(const subject<T>& of) {
    return detail::decomposition_laws(detail::erase(of));
}

/// The law every_order: deltas lead to the same state in any order, even with repetitions. Checks all orders of up to
/// five deltas, and random orders of longer lists.
template <delta_crdt T>
[[nodiscard]] std::vector<law> convergence_laws(const subject<T>& of) {
    return detail::convergence_laws(detail::erase(of));
}

/// The laws of the serialized form: bytes_there_and_back (a state survives a round trip), canonical_bytes (equal states
/// have equal bytes), truncated_bytes (decoding fails) and damaged_bytes (decoding fails, or yields another state).
template <delta_crdt T>
[[nodiscard]] std::vector<law> bytes_laws(const subject<T>& of) {
    return detail::bytes_laws(detail::erase(of));
}

/// The laws of those concepts in gc.hpp that the type satisfies. The replicas also remove, restart, collect, forget and
/// fold, each as early as the rules of gc.hpp allow. The laws call these functions themselves.
/// - gc_members: a type with some members of a concept has all of them, and describes the data that readers see.
/// - collection: collect() changes neither the data that readers see nor write_content().
/// - twin: a replica always looks like a twin that gets the same deltas, but never collects. Deltas arrive late and
///   repeatedly, and forgotten objects are created again.
/// - has_garbage: it is true if a collection drops anything, and false once all garbage is collected.
/// - has_writes_of: it is true for the writers of live data, also after the removal of that data.
/// - retire: it returns its delta, which readers do not see.
/// - remove_all: it returns its delta, and readers then see nothing. Whenever is_removed() is true, they see nothing.
/// - concurrent_writes: a write survives a remove_all() that has not seen it.
/// - forgetting: a removed object is bottom once its removal is collected.
/// - start: the bounds never fall, and are neither compared nor encoded.
/// - keep_only: it drops exactly the live data of the other writers, and neither adds nor drops removals.
/// - folding: both steps return their deltas, which readers do not see, even with concurrent removals.
/// - take_over: it moves exactly the rights of the ended replica, and returns its delta.
template <delta_crdt T>
[[nodiscard]] std::vector<law> gc_laws(const subject<T>& of) {
    return detail::gc_laws(detail::erase(of));
}

template <delta_crdt T>
[[nodiscard]] std::vector<law> all_laws(const subject<T>& of) {
    const detail::any_subject erased = detail::erase(of);
    std::vector<law> all = detail::lattice_laws(erased);
    const auto append = [&](std::vector<law> more) {
        all.insert(all.end(), std::make_move_iterator(more.begin()), std::make_move_iterator(more.end()));
    };
    append(detail::delta_laws(erased));
    if constexpr (decomposable<T>) {
        append(detail::decomposition_laws(erased));
    }
    append(detail::convergence_laws(erased));
    append(detail::bytes_laws(erased));
    append(detail::gc_laws(erased));
    return all;
}

template <lattice T>
[[nodiscard]] report check_lattice(const subject<T>& of, const options& settings = {}) {
    return check(lattice_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_delta(const subject<T>& of, const options& settings = {}) {
    return check(delta_laws(of), settings);
}

template <decomposable T>
[[nodiscard]] report check_decomposition(const subject<T>& of, const options& settings = {}) {
    return check(decomposition_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_convergence(const subject<T>& of, const options& settings = {}) {
    return check(convergence_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_bytes(const subject<T>& of, const options& settings = {}) {
    return check(bytes_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_gc(const subject<T>& of, const options& settings = {}) {
    return check(gc_laws(of), settings);
}

template <delta_crdt T>
[[nodiscard]] report check_all(const subject<T>& of, const options& settings = {}) {
    return check(all_laws(of), settings);
}

} // namespace phoenix::crdt::laws
