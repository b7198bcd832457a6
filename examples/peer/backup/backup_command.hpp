// The command PHOENIX.BACKUP, which sends a backup of the cluster to a client, or restores one that a client sends.
//
//   SAVE BEGIN [PARTIAL]                      saves a backup, and describes it
//   SAVE READ                                 returns its next bytes; none at its end
//   SAVE END                                  confirms that the client has stored it
//   RESTORE WRITE bytes                       appends to the backup that the client sends
//   RESTORE APPLY [PREFIX text] [OVERWRITE]   verifies and restores it
//
// A connection has at most one transfer, which ends with its last step, with an error, or with the connection.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/node.hpp>

#include <peer/backup/backup_directory.hpp>
#include <peer/commands/executor.hpp>

#include <cstddef>
#include <memory>
#include <span>
#include <string_view>

namespace resp {

struct call;

/// The size of the parts of a transfer. It is below the size at which a peer whose memory is full refuses a request.
inline constexpr std::size_t backup_chunk_bytes = 128UL * 1024;

void run_phoenix_backup(call& c);

/// `transfer` belongs to the connection, and is null between transfers. Throws command_error, and the errors of
/// replication/backup.hpp. All arguments must stay valid until the task ends.
[[nodiscard]] phoenix::net::task<> answer_backup(replication::node& node, backup_directory& directory,
                                                 std::unique_ptr<staged_backup>& transfer,
                                                 std::span<const std::string_view> request,
                                                 reply_writer& reply);

} // namespace resp
