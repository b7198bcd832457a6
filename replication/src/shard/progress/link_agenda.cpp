#include "shard/progress/link_agenda.hpp"

namespace phoenix::replication {

void link_agenda::add(peer_link& link) {
    awake_.reserve(timers_.size() + 1);
    taken_.reserve(timers_.size() + 1);
    timers_.emplace(std::pair(link.timer, link.id), &link);
}

void link_agenda::remove(const peer_link& link) noexcept {
    timers_.erase({link.timer, link.id});
    std::erase(awake_, &link);
}

void link_agenda::set_timer(peer_link& link, net::monotonic_time due) noexcept {
    if (due != link.timer) {
        auto entry = timers_.extract({link.timer, link.id});
        entry.key().first = link.timer = due;
        timers_.insert(std::move(entry));
    }
}

void link_agenda::wake_due(net::monotonic_time now) noexcept {
    for (auto each = timers_.begin(); each != timers_.end() && each->first.first <= now; ++each) {
        wake(*each->second);
    }
}

std::span<peer_link* const> link_agenda::take() noexcept {
    taken_.swap(awake_);
    awake_.clear();
    for (peer_link* const each : taken_) {
        each->is_awake = false;
    }
    return taken_;
}

} // namespace phoenix::replication
