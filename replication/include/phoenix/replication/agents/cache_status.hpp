// The condition of one node's cache (cache_service.hpp). Counters start at 0 with each process.
#pragma once

#include <cstddef>
#include <cstdint>

namespace phoenix::replication::agents {

struct cache_status {
    std::size_t own_entries = 0;
    std::size_t copies = 0;
    /// The leases that this node has granted, and that have neither ended nor been given up.
    std::size_t leases = 0;
    /// The memory that counts towards cache_options::bytes_max.
    std::size_t bytes = 0;
    /// The updates that wait at this node for a holder.
    std::size_t waiting_updates = 0;
    /// True while this node may act as the owner of its keys. A node without own entries lets this lapse.
    bool has_authority = false;

    /// The calls of find() and get() that returned a value, and the calls of get() that returned none.
    std::uint64_t hits = 0;
    std::uint64_t misses = 0;
    /// The requests sent to other nodes.
    std::uint64_t requests = 0;
    /// The entries and copies that were dropped to meet a limit.
    std::uint64_t evictions = 0;
    /// The times that all entries were dropped, because the member list changed or the authority lapsed.
    std::uint64_t flushes = 0;
};

} // namespace phoenix::replication::agents
