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

    pending_update update(field_operation& change, consistency_level wanted,
                          net::monotonic_time deadline) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         consistency_level wanted, net::monotonic_time deadline) override;
    std::optional<field_source> held() override;
    net::task<> until_held(net::monotonic_time deadline) override;
    bool has_value() override;
    std::optional<field_source> try_read() override;
    net::task<field_source> read(consistency_level wanted, net::monotonic_time deadline) override;
    std::vector<node_id> replicas() const override;
    write_times times() const override;
    net::task<> add_times(write_times added, net::monotonic_time deadline) override;

private:
    /// Returns the level at which the policy's durability is met.
    [[nodiscard]] consistency_level promised_level() const noexcept;
    /// Changes a cell that is here. Returns the result of field_cell::apply().
    [[nodiscard]] bool apply(field_operation& change, consistency_level promised, bool is_awaited);
    /// `is_fresh` is true if the cell has been read at the level `wanted`.
    [[nodiscard]] net::task<result<>> apply_when_possible(field_operation* change, consistency_level wanted,
                                                          net::monotonic_time deadline, bool is_fresh);
    /// Repeats an update that has changed nothing, on a value that meets its level. On a stale one, the update may
    /// wrongly have found its work done.
    [[nodiscard]] net::task<result<>> apply_again(field_operation* change, consistency_level wanted,
                                                  net::monotonic_time deadline);
    [[nodiscard]] net::task<result<>> confirm(write_receipt written, bool has_own_delta,
                                              consistency_level promised, consistency_level wanted,
                                              net::monotonic_time deadline);

    field_cell cell_;
};

} // namespace phoenix::replication::agents::detail
