// A member's estimate of the group's time, with which it begins a term as the leader.
//
// The time that has passed since the member got its last entry counts, even if there was no leader, or if all machines
// were suspended. Only that entry will do. Suppose that the group's time has stood still during a restart, and that a
// lease was granted afterwards: an estimate from an entry before the restart would end that lease early.
#pragma once

#include <phoenix/net/time.hpp>

#include "raft/consensus/entry_log.hpp"

#include <algorithm>
#include <chrono>

namespace phoenix::replication::raft {

class group_clock {
public:
    explicit group_clock(std::chrono::microseconds least = {}) noexcept : least_(least) {}

    /// True if the log still ends with the entry of the last see().
    [[nodiscard]] bool has_seen(const entry_log& log) const noexcept {
        return log.last() == index_ && log.last_term() == term_;
    }

    /// Precondition: `now` is not earlier than the creation of the log's last entry.
    void see(const entry_log& log, net::monotonic_time now) noexcept {
        index_ = log.last();
        term_ = log.last_term();
        time_ = log.last_time();
        seen_at_ = now;
    }

    [[nodiscard]] std::chrono::microseconds at(net::monotonic_time now) const noexcept {
        const net::nanoseconds elapsed = now - std::min(now, seen_at_);
        return std::max(least_, time_ + std::chrono::floor<std::chrono::microseconds>(elapsed));
    }

private:
    std::chrono::microseconds least_;
    log_index index_;
    term term_;
    std::chrono::microseconds time_{0};
    /// `no_deadline` while the log has been empty, so that a new group begins at `least_`.
    net::monotonic_time seen_at_ = net::no_deadline;
};

} // namespace phoenix::replication::raft
