// The tier `consensus`, which keeps the value in the fields' Raft group (raft_fields.hpp).
#pragma once

#include "agents/fields/tier_backend.hpp"
#include "agents/fields/update_queue.hpp"

namespace phoenix::replication::agents::detail {

/// True if this node's copy of the fields' group may be read. It may be outdated, but it includes the entry that has
/// added this node. Any other copy would show fields as empty that have had a value all along.
[[nodiscard]] bool has_copy_of(const raft::group& group) noexcept;

/// Waits until has_copy_of(). Throws errc::unavailable at the deadline.
[[nodiscard]] net::task<> until_copy_of_group(field_context* context, net::monotonic_time deadline);

class raft_backend final : public tier_backend {
public:
    using tier_backend::tier_backend;

    pending_update update(field_operation& change, consistency_level wanted,
                          net::monotonic_time deadline) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         consistency_level wanted, net::monotonic_time deadline) override;
    std::optional<field_source> held() override;
    net::task<> until_held(net::monotonic_time deadline) override;
    bool has_value() override;

    std::optional<field_source> try_read() override { return std::nullopt; }

    net::task<field_source> read(consistency_level wanted, net::monotonic_time deadline) override;
    std::vector<node_id> replicas() const override;
    write_times times() const override;
    net::task<> add_times(write_times added, net::monotonic_time deadline) override;

    /// See field_slot::stamp().
    [[nodiscard]] crdt::timestamp stamp();

private:
    /// Returns the value in this node's copy of the group.
    [[nodiscard]] field_source committed_value();
    /// Waits until that copy is up to date.
    [[nodiscard]] net::task<> catch_up(net::monotonic_time deadline);
    [[nodiscard]] bool has_enough_voters() const;
    [[nodiscard]] net::task<> until_enough_voters(net::monotonic_time deadline);
    /// Applies `change` to `state`, and returns the command that stores the result. An absent state stands for the
    /// group's. After an exception, `state` is unchanged.
    [[nodiscard]] std::vector<std::byte> write_command_for(field_operation& change,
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
    [[nodiscard]] net::task<result<>> commit(field_operation* change, consistency_level wanted,
                                             net::monotonic_time deadline);

    /// The latest timestamp in the state that an update is computing.
    crdt::timestamp stamp_;
    /// The values of write_command::writer and write_command::time for that state.
    std::uint64_t writer_ = 0;
    std::uint64_t write_time_ = 0;
    /// The field's times when this node last began a commit. They outlast the record that the commit may erase.
    write_times last_times_;
    /// The group's state of a CRDT, converted from the previous version, and its raft_field::version.
    encoded_value converted_;
    std::uint64_t converted_version_ = 0;
    update_queue queue_;
    /// This node has caught up with the group since the updates up to this number began.
    std::uint64_t caught_up_for_ = 0;
};

} // namespace phoenix::replication::agents::detail
