#include "raft/group/read_queue.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

void read_queue::submit(net::monotonic_time now, consensus& to) {
    const std::uint64_t fresh = last_request_ + 1;
    std::uint64_t sent = 0;
    for (waiting_read& each : waiting_) {
        if (now < each.due) {
            continue;
        }
        // A new read never joins a request that was sent earlier. The answer to that one may lack a write that was
        // acknowledged before this read began (Ongaro, section 6.4).
        if (each.request == 0) {
            each.request = last_request_ = fresh;
        }
        each.due = net::later(now, 4 * options_.election_timeout);
        if (std::exchange(sent, each.request) != each.request) {
            to.read(now, each.request);
        }
    }
}

void read_queue::answered(net::monotonic_time now, const read_outcome& answer) noexcept {
    const bool is_refused = answer.index == log_index();
    for (waiting_read& each : waiting_) {
        if (each.request == answer.id && each.index == log_index()) {
            each.index = answer.index;
            each.due = is_refused ? net::later(now, options_.heartbeat_interval() / 4) : net::no_deadline;
        }
    }
}

void read_queue::applied(log_index index) noexcept {
    for (waiting_read& each : waiting_) {
        if (each.index != log_index() && each.index <= index) {
            each.done.set();
        }
    }
}

void read_queue::retry(net::monotonic_time now) noexcept {
    for (waiting_read& each : waiting_) {
        if (each.index == log_index()) {
            each.due = now;
        }
    }
}

void read_queue::give_up(net::monotonic_time began, const std::string& reason) {
    for (waiting_read& each : waiting_) {
        if (each.began <= began) {
            each.failure = reason;
            each.done.set();
        }
    }
}

net::monotonic_time read_queue::next_due() const noexcept {
    net::monotonic_time next = net::no_deadline;
    for (const waiting_read& each : waiting_) {
        next = std::min(next, each.due);
    }
    return next;
}

} // namespace phoenix::replication::raft
