// Decides whether two nodes may link although their types differ, and compares their limits.
//
//   if (const std::string why = find_objection(first, second); !why.empty()) { ... }      // `first` refuses `second`
//
// All members write only the types that all of them know. A single newcomer could therefore
// stop the writes of a cluster. The verdict depends only on the two `welcome` frames, so both sides reach the same one,
// and neither adds a refused peer to its member list. docs/reference/wire.md, "Admission", lists the rules.
#pragma once

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

/// The remedy for two clusters of one name. An empty node with the id of a running member would fence that member.
inline constexpr const char* twin_advice = "correct the peers' addresses; or, to give one cluster up with "
                                           "its data, restart its nodes empty, as newcomers "
                                           "with unused ids";

/// One side of a handshake.
struct admission_party {
    node_id node;
    bool is_dialer;
    const codec::welcome& welcome;
    /// True if its `hello` has the id of a cluster.
    bool is_founded = false;
};

/// Returns the reason for which `judge` refuses `applicant`; empty if there is none.
[[nodiscard]] std::string find_objection(const admission_party& judge, const admission_party& applicant);

/// Returns the first limit in which two members differ, with advice; empty if there is none. Batches are forwarded
/// unchanged, so a member with a lower limit would close its links again and again.
[[nodiscard]] std::string find_unequal_limit(const admission_party& first, const admission_party& second);

/// Throws handshake_refused if the two ids of clusters differ, and neither is 0.
void expect_same_cluster(std::uint64_t own, std::uint64_t theirs, node_id peer);

/// Returns the reason why one of two nodes, which has data of a former cluster, must not link with the other; empty if
/// there is none. A directory belongs to the cluster whose nodes know it.
[[nodiscard]] std::string find_foreign_directory(const admission_party& first, const admission_party& second);

} // namespace phoenix::replication
