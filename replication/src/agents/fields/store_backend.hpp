// The tiers `crdt` and `persistent`, which keep the value in the cell, and differ only in durability.
#pragma once

#include "agents/fields/field_cell.hpp"
#include "agents/fields/tier_backend.hpp"

namespace phoenix::replication::agents::detail {

class store_backend final : public tier_backend {
public:
    store_backend(field_context& context, field_slot& slot)
        : tier_backend(context, slot), cell_(context, slot) {}

    [[nodiscard]] field_cell& cell() noexcept { return cell_; }

    /// Changes a cell that is here, for this node or for another one. Returns the result of field_cell::apply().
    [[nodiscard]] bool apply(field_operation& change, write_time time, bool is_awaited);

    pending_update update(field_operation& change, const field_call& call) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         field_call call) override;
    std::optional<field_source> held() override;
    std::optional<field_source> try_read() override;
    net::task<field_source> read(field_call call) override;
    std::vector<node_id> replicas() const override;
    crdt::version_vector times() override;

private:
    /// Returns the level at which the policy's durability is met.
    [[nodiscard]] consistency_level promised_level() const noexcept;
    /// Like apply(), for an update of this node.
    [[nodiscard]] bool apply_own(field_operation& change, bool is_awaited);
    /// Applies an update here, or has a replica apply it. `is_fresh` is true if the cell has been read at the level.
    [[nodiscard]] net::task<result<>> apply_anywhere(field_operation* change, field_call call, bool is_fresh);
    /// Repeats an update that has changed nothing, on a value that meets its level. On a stale one, the update may
    /// wrongly have found its work done.
    [[nodiscard]] net::task<result<>> apply_again(field_operation* change, field_call call);
    /// Waits for the policy's disks and for the level, and extends the token.
    [[nodiscard]] net::task<result<>> confirm(sent_update sent, field_call call);

    field_cell cell_;
};

} // namespace phoenix::replication::agents::detail
