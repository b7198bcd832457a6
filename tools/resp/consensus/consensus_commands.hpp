// The commands on consensus keys, which are the strings of a raft::kv.
//
// Each command is one read or one write of the kv, and so is atomic and linearizable.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/raft/kv.hpp>

#include <resp/commands/command.hpp>

#include <optional>
#include <string_view>

namespace resp {

namespace raft = phoenix::replication::raft;

/// Answers a request that names one consensus key. Errors become the reply.
[[nodiscard]] net::task<> answer_consensus(raft::kv keys, call request);

/// Reads a key. Throws command_error if the read fails.
[[nodiscard]] net::task<std::optional<raft::kv::item>>
read_consensus_key(raft::kv keys, std::string_view key, replication::consistency_level level);

/// Throws command_error unless a write was applied, or has found that its condition does not hold.
void check_consensus_write(const replication::result<raft::kv::receipt>& done);

} // namespace resp
