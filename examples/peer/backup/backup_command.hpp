// The command PHOENIX.BACKUP, which saves and restores all keys of the cluster.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

#include <peer/commands/executor.hpp>

#include <span>
#include <string>
#include <string_view>

namespace resp {

struct call;

void run_phoenix_backup(call& c);

/// Clients can name only files in `directory`, which is empty if the peer has none. Throws command_error, and the
/// errors of replication/backup.hpp. `request` must stay valid until the task ends.
[[nodiscard]] phoenix::net::task<> answer_backup(replication::node& node, std::string directory,
                                                 std::span<const std::string_view> request,
                                                 reply_writer& reply);

} // namespace resp
