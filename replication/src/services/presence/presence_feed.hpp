// The subscribers of rooms, and the changes that they have not been told of yet.
//
//   subscription watching = feed.subscribe("lobby", told, entries);      // queues the present entries
//   feed.add({presence_event::left, entry});
//   feed.deliver(log_error);
//
// Each subscriber gets the changes of its room in order, starting with those that are added after it has subscribed.
// Not thread-safe.
#pragma once

#include <phoenix/replication/detail/presence_registry.hpp>
#include <phoenix/replication/events.hpp>

#include "base/callback_list.hpp"

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class presence_feed {
public:
    using subscriber = callback_list<encoded_change>;

    /// Adds a subscriber, and queues `present` for it as joins.
    [[nodiscard]] subscription subscribe(std::string_view room, subscriber::callback callback,
                                         const std::vector<encoded_entry>& present);

    /// May still be true for a while after the room's last subscription has ended.
    [[nodiscard]] bool is_watched(std::string_view room) const noexcept {
        return subscribers_.contains(room);
    }

    void add(const encoded_change& change);

    /// The number of calls that are due.
    [[nodiscard]] std::size_t backlog() const noexcept { return pending_.size(); }

    /// Makes 512 of the pending calls, or an eighth of them if that is more. So the backlog stays within the larger of
    /// two bounds: 4,096 calls, and eight times the number of calls that are added between two deliveries. Callbacks
    /// may use the feed. Their exceptions are passed to `failed`.
    void deliver(const subscriber::error_handler& failed);

private:
    struct pending_call {
        std::shared_ptr<subscriber> to;
        encoded_change change;
    };

    std::multimap<std::string, std::shared_ptr<subscriber>, std::less<>> subscribers_;
    /// Ended subscriptions are erased when `subscribers_` reaches this size.
    std::size_t next_sweep_ = 0;
    std::deque<pending_call> pending_;
};

} // namespace phoenix::replication
