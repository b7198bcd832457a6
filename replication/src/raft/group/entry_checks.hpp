// Checks the contents of entries from other nodes before they are appended. A malformed entry would otherwise stop
// every member that applies it, again after each restart.
//
// The functions throw errc::protocol_violation or crdt::decode_error.
#pragma once

#include <phoenix/replication/raft/state_machine.hpp>

#include "raft/consensus/message.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace phoenix::replication::raft {

/// Returns the reason why state_machine::validate() refuses a command; empty if it is valid.
[[nodiscard]] std::string find_defect(const state_machine& machine, std::span<const std::byte> data);

/// Checks a forwarded proposal that would become the entry `index`, except for the user's command.
void check_proposal(const proposal& offered, const member_id& from, log_index index);

/// Checks the entries of a leader. `cluster_id` and `kind_max` are the values that the leader has announced.
void check_entries(const append_request& request, const state_machine& machine, std::uint64_t cluster_id,
                   entry_kind kind_max);

} // namespace phoenix::replication::raft
