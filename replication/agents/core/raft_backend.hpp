// The tier `consensus`, which keeps the value in the fields' Raft group (raft_fields.hpp).
#pragma once

#include <phoenix/replication/agents/core/tier_backend.hpp>
#include <phoenix/replication/agents/core/update_queue.hpp>

namespace phoenix::replication::agents::detail {

class raft_backend final : public tier_backend {
public:
    using tier_backend::tier_backend;

    pending_update update(field_operation& change, consistency_level wanted,
                          net::monotonic_time deadline) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         consistency_level wanted, net::monotonic_time deadline,
                                         shared_trace trace) override;
    field_source held() override;
    net::task<field_source> read(consistency_level wanted, net::monotonic_time deadline) override;
    std::vector<node_id> replicas() const override;

    /// Waits until this node's copy of the group is up to date.
    [[nodiscard]] net::task<> catch_up(net::monotonic_time deadline);
    /// Waits until this node's copy of the group is complete, although perhaps outdated.
    [[nodiscard]] net::task<> until_readable(net::monotonic_time deadline);
    /// Like until_readable(), but also waits for field_context::has_replayed.
    [[nodiscard]] net::task<> until_replayed(net::monotonic_time deadline);
    /// Lets the group and the cells forget an empty field in any tier, which thus returns to its declared one.
    [[nodiscard]] net::task<result<>> release(net::monotonic_time deadline);
    /// Commits the changes that have reached the cell from an earlier tier.
    [[nodiscard]] net::task<> commit_late_changes(net::monotonic_time deadline);

    void begin_epoch() noexcept { committed_change_ = 0; }

    /// See field_slot.
    [[nodiscard]] crdt::timestamp stamp();
    [[nodiscard]] bool has_copies() const;
    [[nodiscard]] bool has_value();

    [[nodiscard]] bool has_committed_value() const;
    /// True if the group or the cell has an epoch of the field, and has not begun to forget it.
    [[nodiscard]] bool is_known() const;

private:
    /// True if the field is still in this tier.
    [[nodiscard]] bool is_current();
    [[nodiscard]] bool has_enough_voters() const;
    [[nodiscard]] net::task<> until_enough_voters(net::monotonic_time deadline);
    /// True if an earlier release or tier may have left the field's value in a cell that this node has not loaded yet.
    [[nodiscard]] bool may_lack_cell() const;
    [[nodiscard]] bool needs_mark() const noexcept;
    void mark_cell();
    /// Returns a state in the version that the cluster writes. The result may refer to `buffer`.
    [[nodiscard]] encoded_view to_written_version(encoded_view state, encoded_value& buffer) const;
    [[nodiscard]] std::vector<std::byte> remove_command_for_cell() const;
    [[nodiscard]] std::optional<encoded_state> with_late_changes(encoded_view agreed);
    /// Applies `change`, if any, to `state`, and returns the command that stores the result. An absent state stands for
    /// the group's. After an exception, `state` is unchanged.
    [[nodiscard]] std::vector<std::byte> write_command_for(field_operation* change,
                                                           std::optional<encoded_state>& state);
    /// Proposes a command for the first waiting update and its successors, or else catches up for another attempt.
    [[nodiscard]] net::task<> begin_commit(waiting_update* first);
    /// Applies the successors of the first update to its result `state`, and adds them to its commit.
    void add_successors(const std::shared_ptr<shared_commit>& shared, std::optional<encoded_state> state);
    /// Waits until `own->can_proceed()`. Returns false if the time is up.
    [[nodiscard]] net::task<bool> wait_in_line(waiting_update* own);
    /// Repeats attempts until the group accepts one, and returns its index.
    [[nodiscard]] net::task<result<raft::log_index>> until_accepted(field_operation* change,
                                                                    net::monotonic_time deadline);
    /// Without `change`, commits only the late changes.
    [[nodiscard]] net::task<result<>> commit(field_operation* change, consistency_level wanted,
                                             net::monotonic_time deadline);

    /// The group's state is known to contain the cell as it was after this change.
    std::uint64_t committed_change_ = 0;
    /// The latest timestamp in the state that an update is computing.
    crdt::timestamp stamp_;
    /// The values of write_command::writer and write_command::time for that state.
    std::uint64_t writer_ = 0;
    std::uint64_t write_time_ = 0;
    /// The bytes to which the result of held() refers if it includes late changes.
    encoded_state joined_;
    update_queue queue_;
    /// This node has caught up with the group since the updates up to this number began.
    std::uint64_t caught_up_for_ = 0;
};

} // namespace phoenix::replication::agents::detail
