// The tier `local`. The typed slot holds the value; this class knows when it changed, and when it expires.
#pragma once

#include <phoenix/replication/agents/core/tier_backend.hpp>

namespace phoenix::replication::agents::detail {

class local_backend final : public tier_backend {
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

    [[nodiscard]] bool has_changes() const noexcept { return has_changes_; }

    [[nodiscard]] bool has_value();

    /// A number that grows by one with each update, expiry and epoch.
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

    [[nodiscard]] net::monotonic_time deadline() const noexcept { return deadline_; }

    /// Returns the value as a state for the cell.
    [[nodiscard]] encoded_state export_state();
    /// Joins the changes into the cell, if there are any. May be repeated until begin_epoch(). Drops them if the agent was removed.
    void hand_over();
    /// Starts the present epoch: with the cell's value if the field is local now, and otherwise empty.
    void begin_epoch();

private:
    void expire();
    void note_change();
    void remove(field_operation& removal);
    /// Returns the writer of local changes. It is used for nothing else, so its dots are unique in the cell.
    [[nodiscard]] crdt::replica_id choose_writer() const noexcept;

    crdt::replica_id writer_ = choose_writer();
    std::uint64_t revision_ = 0;
    bool has_changes_ = false;
    encoded_state handed_over_;
    net::monotonic_time changed_at_;
    net::monotonic_time deadline_ = net::no_deadline;
};

} // namespace phoenix::replication::agents::detail
