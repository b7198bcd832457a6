// Counters of connections and sessions since the start of the node.
#pragma once

#include <cstdint>

namespace phoenix::replication {

struct mesh_counters {
    std::uint64_t accepted = 0;
    std::uint64_t dialled = 0;
    std::uint64_t sessions = 0;
    /// Connections that did not become sessions, except for harmless ones, such as a second connection to a peer.
    std::uint64_t refused = 0;
    /// Connections that were closed during their handshake, to make room for others.
    std::uint64_t evicted = 0;
    /// Total traffic of the sessions that have ended, in bytes. If a new session with the same peer continues the
    /// counters of an ended one, the bytes of the ended session are subtracted from these totals.
    std::uint64_t ended_received_bytes = 0;
    std::uint64_t ended_sent_bytes = 0;
};

} // namespace phoenix::replication
