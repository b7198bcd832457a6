// The commands about the members: PHOENIX.MEMBERS for a list that the peers agree on, PHOENIX.FORGET and PHOENIX.HEALTH.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/admin.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/group.hpp>

#include <resp/commands/executor.hpp>

#include <span>
#include <string_view>

namespace resp {

/// For member_options::before_leaving. A peer is stopped after it has left, so the group of the consensus keys must not
/// need its vote. Returns an empty text if it does not, or if the group follows the members.
[[nodiscard]] net::task<std::string> find_needed_vote(replication::raft::group keys);

/// Writes the reply. Throws command_error. All arguments must stay valid until the task ends.
[[nodiscard]] net::task<> answer_members(replication::member_service* members, const replication::node& local,
                                         std::span<const std::string_view> request, reply_writer& reply);

/// Like answer_members(), for PHOENIX.FORGET.
[[nodiscard]] net::task<> answer_forget(replication::node* local, std::span<const std::string_view> request,
                                        reply_writer& reply);

/// Like answer_members(), for PHOENIX.HEALTH.
[[nodiscard]] net::task<> answer_health(replication::node* local, std::span<const std::string_view> request,
                                        reply_writer& reply);

} // namespace resp
