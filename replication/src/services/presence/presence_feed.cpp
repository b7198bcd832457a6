#include "services/presence/presence_feed.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

subscription presence_feed::subscribe(std::string_view room, subscriber::callback callback,
                                      const std::vector<encoded_entry>& present) {
    if (subscribers_.size() >= next_sweep_) {
        std::erase_if(subscribers_, [](const auto& each) { return each.second->is_over(); });
        next_sweep_ = 2 * subscribers_.size();
    }
    const auto added = std::make_shared<subscriber>();
    subscription made = added->add(std::move(callback));
    subscribers_.emplace(room, added);
    for (const encoded_entry& each : present) {
        pending_.push_back({added, {presence_event::joined, each}});
    }
    return made;
}

void presence_feed::add(const encoded_change& change) {
    auto [each, end] = subscribers_.equal_range(change.entry.record->room);
    while (each != end) {
        if (each->second->is_over()) {
            each = subscribers_.erase(each);
        } else {
            pending_.push_back({each->second, change});
            ++each;
        }
    }
}

void presence_feed::deliver(const subscriber::error_handler& failed) {
    constexpr std::size_t calls_min = 512;
    for (std::size_t left = std::max(std::min(backlog(), calls_min), backlog() / 8); left > 0; --left) {
        const pending_call next = std::move(pending_.front());
        pending_.pop_front();
        next.to->call(next.change, failed);
    }
}

} // namespace phoenix::replication
