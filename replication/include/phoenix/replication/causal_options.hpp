// The bounds and timeouts of causal delivery.
//
//   causal::causal_options options;
//   options.log_bytes_max = 256 * 1024 * 1024;
//   causal::causal_service ordered(posts, options);
//
// The sizes of queues and of the log include an estimate of the bookkeeping for each operation.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication::causal {

struct causal_options {
    /// Capacity for queued operations of this node. If it is exhausted, publish() throws instead of queueing.
    std::size_t queue_bytes_max = 1024UL * 1024;
    /// Capacity for received operations that wait for their dependencies. If it is exhausted, such operations are
    /// discarded, and fetched later.
    std::size_t pending_bytes_max = 4UL * 1024 * 1024;
    /// Capacity for delivered operations that are not stable yet. If it is exhausted, the oldest are evicted, and a
    /// node that lacks them gets the state.
    std::size_t log_bytes_max = 16UL * 1024 * 1024;
    /// This node stops pushing operations to a peer while the unacknowledged ones have reached this size.
    std::size_t window_bytes = 1024UL * 1024;
    /// Size of the largest state that this node sends or receives. The node holds at most one outgoing and one incoming
    /// state at a time.
    std::size_t state_bytes_max = 64UL * 1024 * 1024;

    /// Time after which a queued operation is dropped, since the only holder of a dependency may have died.
    net::nanoseconds queue_timeout = std::chrono::seconds(30);
    /// Time for which a node that has caught up (node::caught_up) still waits for a peer that has loaded.
    net::nanoseconds load_timeout = std::chrono::seconds(3);
    /// Shortest time between two progress reports on a link.
    net::nanoseconds report_interval = std::chrono::milliseconds(20);
    /// Time to wait before fetching a missing operation, if its origin is linked and may still push it. The wait begins
    /// again while earlier operations arrive. It doubles, up to `fetch_timeout`, if a fetch has only overtaken a push.
    net::nanoseconds fetch_delay = std::chrono::milliseconds(50);
    /// Time after which another peer is asked if a fetch has no answer.
    net::nanoseconds fetch_timeout = std::chrono::seconds(1);
    /// Time after which a state transfer without progress is abandoned, and a failed one is repeated.
    net::nanoseconds state_timeout = std::chrono::seconds(10);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication::causal
