// The tier `consensus`, which keeps the value in the fields' Raft group (raft_fields.hpp).
#pragma once

#include <phoenix/net/semaphore.hpp>
#include <phoenix/replication/agents/core/tier_backend.hpp>

namespace phoenix::replication::agents::detail {

class raft_backend final : public tier_backend {
public:
    using tier_backend::tier_backend;

    pending_update update(field_operation& change, consistency_level wanted,
                          net::monotonic_time deadline) override;
    field_source held() override;
    net::task<field_source> read(consistency_level wanted, net::monotonic_time deadline) override;
    std::vector<node_id> replicas() const override;

    /// Waits until this node's copy of the group is up to date.
    [[nodiscard]] net::task<> catch_up(net::monotonic_time deadline);
    /// Waits until this node's copy of the group is complete, although perhaps outdated.
    [[nodiscard]] net::task<> until_readable(net::monotonic_time deadline);
    /// Commits the changes that have reached the cell from an earlier tier.
    [[nodiscard]] net::task<> commit_late_changes(net::monotonic_time deadline);

    void begin_epoch() noexcept { committed_change_ = 0; }

    /// See field_slot.
    [[nodiscard]] crdt::timestamp stamp();
    [[nodiscard]] bool has_copies() const;

private:
    /// True if the field is still in this tier.
    [[nodiscard]] bool is_current();
    [[nodiscard]] bool has_enough_voters() const noexcept;
    [[nodiscard]] net::task<> until_enough_voters(net::monotonic_time deadline);
    /// True if an earlier release may have left the field's value in a cell that this node has not loaded yet.
    [[nodiscard]] bool may_lack_cell() const;
    void mark_cell();
    [[nodiscard]] std::optional<encoded_state> with_late_changes(encoded_view agreed);
    [[nodiscard]] std::vector<std::byte> write_command_for(field_operation* change);
    /// Without `change`, commits only the late changes.
    [[nodiscard]] net::task<result<>> commit(field_operation* change, consistency_level wanted,
                                             net::monotonic_time deadline);

    /// The group's state is known to contain the cell as it was after this change.
    std::uint64_t committed_change_ = 0;
    /// The latest timestamp in the state that an update is computing.
    crdt::timestamp stamp_;
    /// The bytes to which the result of held() refers if it includes late changes.
    encoded_state joined_;
    /// Lets one update at a time compete with other nodes.
    net::semaphore writing_{1};
};

} // namespace phoenix::replication::agents::detail
