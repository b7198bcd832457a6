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

/// One side of a handshake.
struct admission_party {
    node_id node;
    bool is_dialer;
    const codec::welcome& welcome;
};

/// Returns the reason for which `judge` refuses `applicant`; empty if there is none.
[[nodiscard]] std::string find_objection(const admission_party& judge, const admission_party& applicant);

/// Returns the first limit in which two members differ, with advice; empty if there is none. Batches are forwarded
/// unchanged, so a member with a lower limit would close its links again and again.
[[nodiscard]] std::string find_unequal_limit(const admission_party& first, const admission_party& second);

/// The facts that tell a cluster from another one with the same name and secret. See codec::hello for the fields.
struct cluster_origin {
    std::uint64_t list_id = 0;
    std::vector<codec::founding> foundings = {};
};

/// Throws handshake_refused if the clusters of the two nodes were bootstrapped separately.
void expect_same_origin(const cluster_origin& own, const cluster_origin& theirs, node_id peer);

} // namespace phoenix::replication
