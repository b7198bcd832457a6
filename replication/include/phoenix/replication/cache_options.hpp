// Options of the cache (docs/guides/agents.md). They may differ between nodes.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication::agents {

struct cache_options {
    /// The longest lease that this node grants or uses on short links: 10 ms to 1 h. An update waits up to one lease
    /// for a holder that does not answer.
    net::nanoseconds lease = std::chrono::seconds(1);

    /// On long links, leases grow to six round trips to the farthest peer, but not beyond this limit; 0 to 1 h. If the
    /// limit is not above `lease`, they are fixed. A new process waits this long before it owns keys.
    net::nanoseconds lease_max = std::chrono::milliseconds(1800);

    /// The longest lease of this node's previous process, if its options allowed longer ones. A new process waits until
    /// such leases have ended.
    net::nanoseconds previous_lease{0};

    /// The fraction by which the rates of two nodes' monotonic clocks may differ: 0 to 0.5. A holder shortens each
    /// lease and each TTL by this fraction.
    double clock_drift = 0.05;

    /// Limit on the number of own entries, copies and lease records together.
    std::size_t entries_max = 65'536;

    /// Limit on their memory. Each counts with its key and its value, plus 256 bytes. Lease records take at most half
    /// of either limit.
    std::size_t bytes_max = 64UL * 1024 * 1024;

    /// Limit on the size of a value: at most half of `bytes_max`, less 768 bytes. A value must also fit into a frame.
    std::size_t value_bytes_max = 256UL * 1024;

    /// Limit on the unanswered requests to each peer, and on the updates that wait for holders at this node.
    std::size_t requests_max = 256;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication::agents
