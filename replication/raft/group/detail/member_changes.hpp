// The administration of a group: its founding, its members and its leader. See group.hpp for the contracts.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/group/detail/hosted_group.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication::raft {

[[nodiscard]] net::task<> found_group(hosted_group* group, std::string backup);

[[nodiscard]] net::task<> add_to_group(hosted_group* group, std::uint64_t node, bool votes,
                                       std::uint32_t priority, net::nanoseconds timeout);

[[nodiscard]] net::task<> remove_from_group(hosted_group* group, std::uint64_t node,
                                            net::nanoseconds timeout);

[[nodiscard]] net::task<> transfer_leadership(hosted_group* group, std::uint64_t node,
                                              net::nanoseconds timeout);

void recover_alone(hosted_group& group);

[[nodiscard]] net::task<> discard_group(hosted_group* group, net::nanoseconds timeout);

/// If this member is the leader, begins to replace a member whose node has announced a different directory. The new
/// member joins as a learner. Returns true if a member needs to be replaced.
bool replace_lost_member(hosted_group& group);

} // namespace phoenix::replication::raft
