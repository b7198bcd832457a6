// The tier `local`. The typed slot holds the value; this class counts its changes, and knows when it expires.
#pragma once

#include "agents/fields/tier_backend.hpp"

namespace phoenix::replication::agents::detail {

class local_backend final : public tier_backend {
public:
    using tier_backend::tier_backend;

    pending_update update(field_operation& change, const field_call& call) override;
    net::task<result<bool>> expire_after(std::optional<std::chrono::microseconds> time,
                                         field_call call) override;
    std::optional<field_source> held() override;
    net::task<field_source> read(field_call call) override;
    std::vector<node_id> replicas() const override;

    [[nodiscard]] bool has_value();

    /// A number that grows by one with each update and expiry.
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

    /// True while the function of an update runs.
    [[nodiscard]] bool is_updating() const noexcept { return is_updating_; }

    [[nodiscard]] net::monotonic_time deadline() const noexcept { return deadline_; }

private:
    void expire();
    void note_change();
    void remove(field_operation& removal);
    void start_anew() noexcept;

    crdt::replica_id writer_{slot_.node(), context_.next_writer()};
    std::uint64_t revision_ : 63 = 0;
    bool is_updating_ : 1 = false;
    net::monotonic_time deadline_ = net::no_deadline;
};

} // namespace phoenix::replication::agents::detail
