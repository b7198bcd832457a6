// The result of a proposal.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/raft/core/ids.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

/// Identifies a proposal. Any node of the group can use this id to find out whether the proposal was applied.
struct operation_id {
    /// The session of the process that made the proposal.
    std::uint64_t session = 0;
    std::uint64_t number = 0;

    friend auto operator<=>(const operation_id&, const operation_id&) = default;
};

enum class outcome_kind : std::uint8_t {
    committed, ///< applied exactly once, and durable on a quorum
    rejected,  ///< not applied, and never will be
    unknown,   ///< may have been applied, or may still be: group::resolve() settles it
    expired,   ///< the group has forgotten the outcome, for example because the proposal's session has ended
};

[[nodiscard]] std::string_view to_string(outcome_kind kind) noexcept;

struct [[nodiscard]] outcome {
    outcome_kind kind = outcome_kind::unknown;
    /// The index of the command in the log, if it was committed.
    log_index index = {};
    /// The result of state_machine::apply(), if the command was committed.
    std::vector<std::byte> result = {};
    /// The reason, unless the command was committed.
    std::string reason = {};
    operation_id id = {};
    /// The node that leads the group, if group::propose_if_leading() has rejected the command. 0 if no leader is known.
    node_id leader = 0;

    [[nodiscard]] bool is_committed() const noexcept { return kind == outcome_kind::committed; }
};

} // namespace phoenix::replication::raft
