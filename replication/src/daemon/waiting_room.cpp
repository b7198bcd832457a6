#include <phoenix/replication/detail/waiting_room.hpp>

#include <utility>

namespace phoenix::replication::detail {

waiting_room::seat::seat(waiting_room& room, const client_source& source, net::monotonic_time now,
                         std::function<void()> evict)
    : room_(room), source_(source), number_(++room.arrivals_), since_(now), evict_(std::move(evict)) {
    room_.add(*this);
}

bool waiting_room::eviction_order::operator()(const queue* a, const queue* b) const noexcept {
    return a->size() != b->size() ? a->size() > b->size() : a->begin()->first < b->begin()->first;
}

bool waiting_room::evict_for(const client_source& newcomer, net::monotonic_time now) {
    if (ranking_.empty()) {
        return false;
    }
    const queue& longest = **ranking_.begin();
    const seat& oldest = *longest.begin()->second;
    const auto own = queues_.find(newcomer);
    const std::size_t own_seats = own != queues_.end() ? own->second.size() : 0;
    if (now - oldest.since_ < grace_ && longest.size() < own_seats + 2) {
        return false;
    }
    oldest.evict_();
    remove(oldest);
    return true;
}

void waiting_room::add(const seat& added) {
    // If memory runs out, the room stays as it was.
    if (const auto found = queues_.find(added.source_); found != queues_.end()) {
        queue single{{added.number_, &added}};
        auto rank = ranking_.extract(&found->second);
        found->second.merge(single);
        ranking_.insert(std::move(rank));
    } else {
        const auto made = queues_.emplace(added.source_, queue{{added.number_, &added}}).first;
        try {
            ranking_.insert(&made->second);
        } catch (...) {
            queues_.erase(made);
            throw;
        }
    }
    ++size_;
}

void waiting_room::remove(const seat& removed) noexcept {
    const auto found = queues_.find(removed.source_);
    if (found == queues_.end() || !found->second.contains(removed.number_)) {
        return;
    }
    auto rank = ranking_.extract(&found->second);
    found->second.erase(removed.number_);
    if (found->second.empty()) {
        queues_.erase(found);
    } else {
        ranking_.insert(std::move(rank));
    }
    --size_;
}

} // namespace phoenix::replication::detail
