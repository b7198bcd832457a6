#include "raft/consensus/replica_progress.hpp"

#include <phoenix/config.hpp>

#include <algorithm>

namespace phoenix::replication::raft {

bool replica_progress::can_send(const raft_options& options) const noexcept {
    switch (state_) {
    case replication_state::probing:
        return !is_waiting_;
    case replication_state::replicating:
        return in_flight_.size() < options.in_flight_messages_max &&
               bytes_in_flight_ < options.in_flight_bytes_max;
    case replication_state::restoring:
    case replication_state::unreliable:
        break;
    }
    return false;
}

void replica_progress::sent(log_index last, std::size_t bytes) {
    if (state_ == replication_state::probing) {
        // A probe is a guess, so `next_` stays, and nothing follows it: all later messages would be refused with it.
        // Once the logs match, entries are sent without waiting for replies (Ongaro, section 10.2.2).
        is_waiting_ = true;
        return;
    }
    PHOENIX_ASSERT(last >= next_, "entries are sent in order", last.value, next_.value);
    next_ = last.next();
    in_flight_.push_back({last, bytes});
    bytes_in_flight_ += bytes;
}

void replica_progress::acknowledged(log_index index) {
    // A reply to a heartbeat may name an index before the last one sent. Such a reply says nothing about the entries or
    // the snapshot in flight.
    const bool has_arrived = index.next() >= next_;
    matched_ = std::max(matched_, index);
    next_ = std::max(next_, matched_.next());
    doubts_ = 0;
    for (; !in_flight_.empty() && in_flight_.front().last <= matched_; in_flight_.pop_front()) {
        bytes_in_flight_ -= in_flight_.front().bytes;
    }
    if (state_ != replication_state::replicating && has_arrived) {
        state_ = replication_state::replicating;
        next_ = matched_.next();
    }
}

void replica_progress::refused(log_index common) {
    restart();
    next_ = std::max(matched_, common).next();
}

void replica_progress::wait_for_snapshot(log_index index) {
    state_ = replication_state::restoring;
    next_ = std::max(next_, index.next());
}

void replica_progress::snapshot_ended() noexcept {
    if (state_ == replication_state::restoring) {
        state_ = replication_state::probing;
        is_waiting_ = false;
    }
}

void replica_progress::restart() noexcept {
    state_ = replication_state::probing;
    ++session_;
    next_ = matched_.next();
    is_waiting_ = false;
    in_flight_.clear();
    bytes_in_flight_ = 0;
}

void replica_progress::reconnect() noexcept {
    // Resume an unfinished search for the last common entry at the last probe, not at the start of the log.
    const log_index probed = state_ == replication_state::replicating ? matched_.next() : next_;
    restart();
    next_ = probed;
}

bool replica_progress::doubt() noexcept {
    ++doubts_;
    restart();
    return doubts_ > 1;
}

void replica_progress::distrust() noexcept {
    restart();
    state_ = replication_state::unreliable;
    // The member's earlier acknowledgements must not help to commit entries that it no longer has.
    matched_ = {};
}

} // namespace phoenix::replication::raft
