// Notifications when a link to a peer starts or ends.
//
//   subscription watching = self.on_peer([](const peer_event& seen) { ... seen.peer.node, seen.is_up ... });
//
// Events are delivered in the order in which they happened. There is no event if a new connection to the same process
// replaces the previous one.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <string>

namespace phoenix::replication {

/// The start or the end of a link to a process.
struct peer_event {
    crdt::replica_id peer;
    bool is_up = false;
    /// Human-readable reason for the end of the link; empty if `is_up` is set.
    std::string reason;
};

} // namespace phoenix::replication
