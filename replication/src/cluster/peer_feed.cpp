#include "cluster/peer_feed.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

subscription peer_feed::subscribe(callback handler) {
    return subscribers_.add(std::move(handler));
}

void peer_feed::add(peer_event seen) {
    if (subscribers_.empty()) {
        return;
    }
    const auto opposite = std::ranges::find_if(
        pending_, [&](const peer_event& each) { return each.peer == seen.peer && each.is_up != seen.is_up; });
    if (opposite != pending_.end()) {
        pending_.erase(opposite);
        return;
    }
    pending_.push_back(std::move(seen));
}

void peer_feed::deliver(const callback_list<peer_event>::error_handler& failed) {
    for (const peer_event& each : std::exchange(pending_, {})) {
        subscribers_.call(each, failed);
    }
}

} // namespace phoenix::replication
