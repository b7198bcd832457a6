// Notifications when a link to a peer starts or ends.
//
//   subscription watching = self.on_peer([](const peer_event& seen) { ... seen.peer.node, seen.is_up ... });
//
// Events are delivered in the order in which they happened. There is no event if a new connection to the same process
// replaces the previous one. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/core/subscription.hpp>

#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// The start or the end of a link to a process.
struct peer_event {
    crdt::replica_id peer;
    bool is_up = false;
    /// Human-readable reason for the end of the link; empty if `is_up` is set.
    std::string reason;
};

class peer_feed {
public:
    using callback = callback_list<peer_event>::callback;

    /// Subscribes to events from now on. The callback itself may add and end subscriptions.
    [[nodiscard]] subscription subscribe(callback told);

    void add(peer_event seen);

    [[nodiscard]] bool empty() const noexcept { return pending_.empty(); }

    /// Calls every subscriber for each pending event. Passes exceptions from callbacks to `failed`.
    void deliver(const callback_list<peer_event>::error_handler& failed);

private:
    callback_list<peer_event> subscribers_;
    std::vector<peer_event> pending_;
};

} // namespace phoenix::replication
