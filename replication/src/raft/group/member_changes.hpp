// The administration of a group: its bootstrapping, its members and its leader. See group.hpp for the contracts.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/group/member_plan.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

/// If `may_exist` is true, an existing group is no error.
[[nodiscard]] net::task<> bootstrap_group(hosted_group* group, bool may_exist, net::nanoseconds timeout);

[[nodiscard]] net::task<> bootstrap_without_asking(hosted_group* group);

/// See raft_service::plan_changes() and make_change().
[[nodiscard]] std::vector<member_change> plan_changes(hosted_group& group, wanted_members wanted);
[[nodiscard]] net::task<> make_change(hosted_group* group, member_change change, net::nanoseconds timeout);

/// While this member leads, adapts the group to the members of the cluster. Runs until it is cancelled.
[[nodiscard]] net::task<> follow_cluster(hosted_group* group);

/// See raft_service::until_rejoined().
[[nodiscard]] net::task<> wait_for_membership(hosted_group* group, net::monotonic_time deadline);

/// True unless a committed configuration shows that this node is no voter, and is not about to become one.
[[nodiscard]] bool may_be_voter(hosted_group& group);

[[nodiscard]] net::task<> add_to_group(hosted_group* group, node_id node, bool votes, std::uint32_t priority,
                                       net::nanoseconds timeout);

[[nodiscard]] net::task<> remove_from_group(hosted_group* group, node_id node, net::nanoseconds timeout);

[[nodiscard]] net::task<> transfer_leadership(hosted_group* group, node_id node, net::nanoseconds timeout);

void recover_alone(hosted_group& group);

/// Recovers a group that still has the members of the cluster from which the directory was separated.
void recover_if_separated(hosted_group& group);

[[nodiscard]] net::task<> discard_group(hosted_group* group, net::nanoseconds timeout);

/// If this member is the leader, begins to replace a member whose node has announced a different directory. The new
/// member joins as a learner. Returns true if a member needs to be replaced.
bool replace_lost_member(hosted_group& group);

} // namespace phoenix::replication::raft
