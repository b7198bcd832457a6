// The tiers `crdt` and `persistent`, which keep the value in the cell, and differ only in durability.
#pragma once

#include <phoenix/replication/agents/core/tier_backend.hpp>

namespace phoenix::replication::agents::detail {

class store_backend final : public tier_backend {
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

private:
    /// Returns the level at which the policy's durability is met in the present tier.
    [[nodiscard]] consistency_level promised_level() const noexcept;
    /// Changes a cell that is here. Returns the result of field_cell::apply().
    [[nodiscard]] bool apply(field_operation& change, consistency_level promised, bool is_awaited);
    [[nodiscard]] net::task<result<>> apply_when_possible(field_operation* change, consistency_level wanted,
                                                          net::monotonic_time deadline);
    [[nodiscard]] net::task<result<>> confirm(write_receipt written, bool has_own_delta,
                                              consistency_level promised, consistency_level wanted,
                                              net::monotonic_time deadline);
};

} // namespace phoenix::replication::agents::detail
