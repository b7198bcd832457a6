// The command PHOENIX.BACKUP, which sends a backup of the cluster to a client.
//
//   BEGIN [PARTIAL]     saves a backup, and describes it
//   READ                returns its next bytes; none at its end
//   END                 confirms that the client has stored it
//
// A connection has at most one transfer, which ends with its last step, with an error, or with the connection.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

#include <resp/backup/backup_directory.hpp>
#include <resp/commands/executor.hpp>

#include <memory>
#include <span>
#include <string_view>

namespace resp {

struct call;

void run_phoenix_backup(call& c);

/// `transfer` belongs to the connection, and is null between transfers. Throws command_error, and the errors of
/// replication/backup.hpp. All arguments must stay valid until the task ends.
[[nodiscard]] phoenix::net::task<> answer_backup(replication::node& node, backup_directory& directory,
                                                 std::unique_ptr<staged_backup>& transfer,
                                                 std::span<const std::string_view> request,
                                                 reply_writer& reply);

} // namespace resp
