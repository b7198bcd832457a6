// The rule by which the voters of a group follow the members of the cluster.
//
//   for (const member_change& each : plan_member_changes(group.status(), {linked, is_former, 5})) { ... }
//
// Linked members become voters, lowest id first, until there are enough. A voter keeps its vote until it leaves or is
// removed; being down is not enough. A node without a disk gets a vote only if no node with a disk is in sight.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/raft/group/group.hpp>
#include <phoenix/replication/raft/group/group_status.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

namespace phoenix::replication::raft {

struct wanted_members {
    struct candidate {
        node_id node = 0;
        bool has_disk = true;
        bool is_leaving = false;
    };

    /// The leader, and the members that are linked to it, ascending.
    std::vector<candidate> linked = {};
    /// Returns true for a node that must leave the group.
    std::function<bool(node_id)> is_former = {};
    std::size_t voters_max = 0;
    /// True if the members without a vote need the group's state, too.
    bool adds_learners = true;
};

struct member_change {
    node_id node = 0;
    /// Empty to remove the node from the group.
    std::optional<member_kind> kind = {};
    std::uint32_t priority = 0;
};

/// Returns the next changes; more may be due once these are made. `group` is the leader's status. New voters come
/// first, since the group may be unable to do without the old ones.
[[nodiscard]] std::vector<member_change> plan_member_changes(const group_status& group,
                                                             const wanted_members& wanted);

} // namespace phoenix::replication::raft
