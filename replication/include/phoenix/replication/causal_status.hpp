// The condition of causal delivery on one node.
//
//   const causal::causal_status now = ordered.status();
//   if (now.stability_blocker != 0) { ... }         // the log grows until this node has reported its progress
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::replication::causal {

/// Numbers of events since the service was created.
struct causal_counters {
    /// Delivered operations of this node.
    std::uint64_t published = 0;
    /// Delivered operations of all nodes.
    std::uint64_t delivered = 0;
    /// Received operations that this node had already.
    std::uint64_t duplicate = 0;
    /// Received operations that were discarded because the pending queue was full.
    std::uint64_t overflowed = 0;
    /// Queued operations of this node that were given up.
    std::uint64_t dropped = 0;
    /// Operations that left the full log before they were stable.
    std::uint64_t evicted = 0;
    /// Delivered operations that are concurrent with one that was announced as stable.
    std::uint64_t late = 0;
    std::uint64_t fetches = 0;
    std::uint64_t states_sent = 0;
    std::uint64_t states_merged = 0;
    /// States that this node needed, and could not get or merge.
    std::uint64_t states_failed = 0;
    /// Exceptions from handler::deliver(), stabilize() and dropped().
    std::uint64_t handler_failures = 0;
};

struct buffer_usage {
    std::size_t operations = 0;
    std::size_t bytes = 0;
};

struct causal_status {
    bool is_loading = true;
    /// A member that keeps operations from becoming stable; 0 if there is none.
    node_id stability_blocker = 0;
    /// The reason why this node cannot get a state that it needs; otherwise empty.
    std::string failure;
    /// The buffers that causal_options describes.
    buffer_usage queue;
    buffer_usage pending;
    buffer_usage log;
    causal_counters counters;
};

} // namespace phoenix::replication::causal
