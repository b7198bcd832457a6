// Leaves former incarnations out of the vectors on the wire, so that steady traffic does not grow with restarts.
//
//   const auto entries = abridge(past, theirs);     // `theirs` is a vector that the receiver has
//   expand(entries, theirs) == past;
//
// A summary (base/batch_vector.hpp) replaces a node's earliest entries, as far as both vectors agree on them.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <optional>
#include <vector>

namespace phoenix::replication::causal::detail {

[[nodiscard]] std::vector<codec::vector_entry> abridge(const crdt::version_vector& whole,
                                                       const crdt::version_vector& known);

/// Returns nothing if `known` has other entries than a summary has replaced. Throws errc::protocol_violation.
[[nodiscard]] std::optional<crdt::version_vector> expand(const std::vector<codec::vector_entry>& entries,
                                                         const crdt::version_vector& known);

} // namespace phoenix::replication::causal::detail
