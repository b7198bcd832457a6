#include "raft/group/leader_feed.hpp"

#include <utility>

namespace phoenix::replication::raft {

subscription leader_feed::subscribe(leader_callback callback) {
    std::erase_if(subscribers_, [](const auto& each) { return each.expired(); });
    auto kept = std::make_shared<leader_callback>(std::move(callback));
    queue_call(subscribers_.emplace_back(kept));
    return subscription(std::move(kept));
}

void leader_feed::publish(const leader_status& status) {
    if (std::exchange(status_, status) != status) {
        for (const std::weak_ptr<leader_callback>& each : subscribers_) {
            queue_call(each);
        }
    }
}

void leader_feed::queue_call(const std::weak_ptr<leader_callback>& subscriber) const {
    context_.defer([subscriber, status = status_] {
        if (const std::shared_ptr<leader_callback> callback = subscriber.lock()) {
            (*callback)(status);
        }
    });
}

} // namespace phoenix::replication::raft
