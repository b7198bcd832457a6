// Delivers peer events to their subscribers, in the order in which they happened. Not thread-safe.
#pragma once

#include <phoenix/replication/events.hpp>

#include "base/callback_list.hpp"

#include <vector>

namespace phoenix::replication {

class peer_feed {
public:
    using callback = callback_list<peer_event>::callback;

    /// Subscribes to events from now on. The callback itself may add and end subscriptions.
    [[nodiscard]] subscription subscribe(callback handler);

    void add(peer_event seen);

    [[nodiscard]] bool empty() const noexcept { return pending_.empty(); }

    /// Calls every subscriber for each pending event. Passes exceptions from callbacks to `failed`.
    void deliver(const callback_list<peer_event>::error_handler& failed);

private:
    callback_list<peer_event> subscribers_;
    std::vector<peer_event> pending_;
};

} // namespace phoenix::replication
