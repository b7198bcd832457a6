// The rule by which the voters of a group follow the members of the cluster.
//
//   for (const member_change& each : plan_member_changes(group.status(), wanted, watch)) { ... }
//
// Linked members become voters until there are enough: first those of the zones with the fewest voters, and then the
// lowest ids. A node without a disk gets a vote only if no node with a disk is in sight.
//
// A voter is replaced if it is lost (member_watch.hpp), or if its zone has two voters more than that of another member.
// The successor first catches up as a learner. The two then trade places in one change, since a group that added the
// successor first would need a larger majority meanwhile. Without a successor, a voter keeps its vote until it leaves
// or is removed: a smaller group would keep its commands on fewer disks than the operator has chosen.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/raft/group.hpp>

#include "raft/group/member_watch.hpp"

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
    /// True if the members without a vote need the group's state, too. Former voters stay learners in any case.
    bool adds_learners = true;
    /// Returns the zone of a node, or nothing if it is not known yet. A node with the zone 0 shares it with no other.
    std::function<std::optional<std::uint64_t>(node_id)> zone_of = {};
    /// The guests that are linked to the leader. They become learners, and never vote.
    std::vector<node_id> guests = {};
};

struct member_change {
    node_id node = 0;
    /// Empty to remove the node from the group.
    std::optional<member_kind> kind = {};
    std::uint32_t priority = 0;
    /// If not 0, `node` is a learner that trades places with this voter.
    node_id replaced = 0;
};

/// Returns the next changes; more may be due once these are made. `group` is the leader's status. New voters come
/// first, since the group may be unable to do without the old ones.
[[nodiscard]] std::vector<member_change>
plan_member_changes(const group_status& group, const wanted_members& wanted, const member_watch& watch);

} // namespace phoenix::replication::raft
