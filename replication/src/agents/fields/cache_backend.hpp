// The tier `cache`, which keeps the value in the cache_service.
#pragma once

#include "agents/fields/tier_backend.hpp"

namespace phoenix::replication::agents::detail {

class cache_backend final : public tier_backend {
public:
    using tier_backend::tier_backend;

    pending_update update(field_operation& change, const field_call& call) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         field_call call) override;
    std::optional<field_source> held() override;
    std::optional<field_source> try_read() override;
    net::task<field_source> read(field_call call) override;
    std::vector<node_id> replicas() const override;

private:
    [[nodiscard]] net::task<result<>> compare_and_swap(field_operation* change, net::nanoseconds ttl,
                                                       net::monotonic_time deadline);

    /// The bytes to which the result of read() refers.
    encoded_state fetched_;
};

} // namespace phoenix::replication::agents::detail
