// The consensus keys. All peers of a Raft group apply the same commands to them, in the same order.
//
//   raft_keys keys;                                     // the state machine of the group
//   const auto command = raft_request{...}.encode();
//   // apply() returns the reply to the client
#pragma once

#include <peer/commands/raft_call.hpp>

namespace resp {

class raft_keys final : public raft_keyspace {
public:
    /// Returns the reply to the client. Throws only std::bad_alloc.
    [[nodiscard]] std::vector<std::byte> apply(const raft::command& next) override;
    void validate(std::span<const std::byte> data) const override;
};

/// Runs a command. Errors become the reply. Only raft_keys::apply() may run a command that changes keys.
void run_raft(raft_call c);

} // namespace resp
