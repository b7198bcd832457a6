// Makes a member list for tests.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <vector>

namespace phoenix::replication::testing {

/// `members` must be ascending.
[[nodiscard]] inline codec::raft_member_list list_of(const std::vector<node_id>& members,
                                                     std::uint64_t number = 1) {
    codec::raft_member_list made{.cluster_id = 1, .number = number};
    for (const node_id node : members) {
        made.rows.push_back({.node = node, .revision = 1});
    }
    made.checksum = codec::checksum_of(made);
    return made;
}

} // namespace phoenix::replication::testing
