// The parts of a field_slot that the templates of users need not see.
#pragma once

#include <phoenix/replication/agents/core/cache_backend.hpp>
#include <phoenix/replication/agents/core/local_backend.hpp>
#include <phoenix/replication/agents/core/raft_backend.hpp>
#include <phoenix/replication/agents/core/store_backend.hpp>

namespace phoenix::replication::agents::detail {

struct field_tiers {
    field_tiers(field_context& shared, field_slot& slot)
        : context(shared), cell(shared, slot), local(shared, slot, cell), cache(shared, slot, cell),
          store(shared, slot, cell), consensus(shared, slot, cell) {}

    /// Returns the backend of the present tier.
    [[nodiscard]] tier_backend& current() noexcept {
        switch (cell.epoch().where) {
        case tier::local:
            return local;
        case tier::cache:
            return cache;
        case tier::consensus:
            return consensus;
        default:
            return store;
        }
    }

    field_context& context;
    field_cell cell;
    local_backend local;
    cache_backend cache;
    store_backend store;
    raft_backend consensus;
};

/// Promotes or demotes a field: see field_base::promote().
[[nodiscard]] net::task<result<>> move_to(field_slot& slot, tier to, net::nanoseconds timeout);

} // namespace phoenix::replication::agents::detail
