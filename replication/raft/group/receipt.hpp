// The value in the result of a proposal.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/raft/core/ids.hpp>
#include <phoenix/replication/result.hpp>

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication::raft {

/// Identifies a proposal. Any node of the group can use this id to find out whether the proposal was applied.
struct operation_id {
    /// The session of the process that made the proposal.
    std::uint64_t session = 0;
    std::uint64_t number = 0;

    friend auto operator<=>(const operation_id&, const operation_id&) = default;
};

struct receipt {
    /// The index of the command in the log, if it was committed.
    log_index index = {};
    /// The return value of state_machine::apply(), if the command was committed.
    std::vector<std::byte> reply = {};
    /// The argument for group::resolve(), if the outcome is unknown.
    operation_id id = {};
    /// With errc::not_leader: the node that leads the group; 0 if none is known.
    node_id leader = {};
};

} // namespace phoenix::replication::raft
