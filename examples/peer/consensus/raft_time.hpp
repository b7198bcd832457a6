// Brings the cluster time into the log of the consensus keys. Only a confirmed time may enter it.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <peer/keyspace/raft_keyspace.hpp>

#include <chrono>
#include <span>
#include <string_view>

namespace resp {

/// Returns the cluster time, or 0 while it is provisional.
[[nodiscard]] std::chrono::microseconds confirmed_time(const phoenix::replication::node& node);

/// True if a command may set a deadline, or report the time until one. It then needs a confirmed time.
[[nodiscard]] bool needs_time(std::span<const std::string_view> request);

/// Throws errc::unavailable unless the cluster time is confirmed within 2 s.
[[nodiscard]] phoenix::net::task<> until_time_confirmed(const phoenix::replication::node* node);

/// Commits a confirmed time, and waits until the keys can be read. Throws errc::unavailable.
///
/// A read must not merely hide an expired key: a peer whose clock is slightly behind could still renew it.
[[nodiscard]] phoenix::net::task<> commit_time(raft::group group, std::chrono::microseconds now);

/// While this peer leads the group, deletes the expired keys that no request has deleted. Runs until it is cancelled.
[[nodiscard]] phoenix::net::task<> sweep_consensus_keys(const phoenix::replication::node* node,
                                                        raft::group group, const raft_keyspace* keys);

} // namespace resp
