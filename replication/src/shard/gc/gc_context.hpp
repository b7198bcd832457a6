// The state that the parts of the garbage_collector share.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/options.hpp>

#include "cluster/member_exchange.hpp"
#include "shard/delta/replicator.hpp"
#include "shard/progress/barriers.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <vector>

namespace phoenix::replication {

struct gc_context {
    /// Work on objects of unknown size is interrupted after this time, so that the loop can run other tasks.
    static constexpr net::nanoseconds turn_max = std::chrono::milliseconds(1);

    object_store& objects;
    replicator& delta;
    barriers& barrier;
    member_exchange& members;
    gc_options options;
    /// node_options::memory_max, and memory_status::objects_share.
    std::size_t memory_max;
    std::size_t objects_share;
    /// Returns true while a repair is in progress or a snapshot is being written. Both copy objects.
    std::function<bool()> is_copying;
    /// Returns the current time. Unlike loop::now(), it advances during a turn of the event loop.
    std::function<net::monotonic_time()> clock;

    /// True if this node has the lowest id of all members. That member does the work that only one node needs to do.
    [[nodiscard]] bool is_first_member() const {
        const std::vector<node_id> others = barrier.participants();
        return others.empty() || objects.self().node < others.front();
    }
};

} // namespace phoenix::replication
