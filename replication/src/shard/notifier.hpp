// Notifies a node's subscribers without delaying the node's outgoing frames.
//
//   notifier subscribers(loop, objects, has_unsent);
//   children.spawn(subscribers.run());
//   subscribers.notify(has_sent);          // at the end of each tick
//
// Frames are sent at the end of the event loop's turn. If a turn has frames to send, callbacks run only in a later
// turn. Reports and acknowledgements are an exception: callbacks may delay them, so that subscribers see changes of
// other nodes sooner. Use the notifier only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>

#include "cluster/peer_feed.hpp"
#include "shard/store/change_feed.hpp"
#include "transport/protocol_host.hpp"

#include <string_view>

namespace phoenix::replication::detail {

class notifier {
public:
    /// `owner` and `objects` must outlive the notifier. `has_unsent` returns true while frames wait for the kernel.
    notifier(net::loop& owner, object_store& objects, std::function<bool()> has_unsent,
             std::string_view log_component = node_component)
        : loop_(owner), log_component_(log_component), has_unsent_(std::move(has_unsent)),
          changes_(objects, [this] { next_turn_.set(loop_.now()); }), next_turn_(owner, is_due_),
          next_expiry_(owner, is_due_) {}

    [[nodiscard]] change_feed& changes() noexcept { return changes_; }

    [[nodiscard]] peer_feed& peers() noexcept { return peers_; }

    /// Calls the subscribers now, or in a later turn if this turn sends frames that must not wait (`has_sent`).
    void notify(bool has_sent);

    /// Delivers all notifications, and then calls change_feed::replace_store().
    void replace_store(object_store& next);

    /// Delivers postponed notifications. Runs until the task is cancelled.
    [[nodiscard]] net::task<> run();

private:
    void check_deadlines();
    void deliver();

    net::loop& loop_;
    const std::string_view log_component_;
    const std::function<bool()> has_unsent_;
    change_feed changes_;
    peer_feed peers_;
    /// True from notify(true) until run() delivers.
    bool is_postponed_ = false;
    net::event is_due_;
    net::event_timer next_turn_;
    net::event_timer next_expiry_;
};

} // namespace phoenix::replication::detail
