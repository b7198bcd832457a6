// Answers `phoenix-admin list`, `get` and `watch`, with one line of JSON for each object (docs/operating/admin.md).
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include "node/admin/command_output.hpp"

#include <cstdint>

namespace phoenix::replication::detail {

/// These count their lines; a watch ends only with an error. They throw errc::not_ready while the node is
/// loading, errc::unknown_type, and like command_output::flush(). The references must outlive the task.
[[nodiscard]] net::task<admin_reply> print_objects(node& source, objects_command command,
                                                   command_output& out);
[[nodiscard]] net::task<std::uint64_t> print_keys(raft::kv source, objects_command command,
                                                  command_output& out);

} // namespace phoenix::replication::detail
