// The linearizable reads of this process that wait for the leader's confirmation, or for entries to be applied.
//
// All reads that begin in the same turn share one request to the leader.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/time.hpp>

#include "raft/consensus/consensus.hpp"

#include <cstdint>
#include <list>
#include <string>

namespace phoenix::replication::raft {

struct waiting_read {
    explicit waiting_read(net::monotonic_time now) noexcept : began(now), due(now) {}

    const net::monotonic_time began;
    /// When to ask the leader, or to ask again.
    net::monotonic_time due;
    /// The id of the request; 0 before the first one.
    std::uint64_t request = 0;
    /// The index of the entry that must be applied before the state is read; 0 until the leader has answered.
    log_index index;
    /// The reason why the read was abandoned.
    std::string failure;
    net::event done;
};

class read_queue {
public:
    using handle = std::list<waiting_read>::iterator;

    /// `seed` must be random. Otherwise, a late answer to an earlier process of this member could confirm a newer read.
    read_queue(std::uint64_t seed, const raft_options& options) noexcept
        : last_request_(seed / 2), options_(options) {}

    [[nodiscard]] bool empty() const noexcept { return waiting_.empty(); }

    [[nodiscard]] handle add(net::monotonic_time now) { return waiting_.emplace(waiting_.end(), now); }

    void remove(handle gone) noexcept { waiting_.erase(gone); }

    /// Sends the requests that are due.
    void submit(net::monotonic_time now, consensus& to);

    void answered(net::monotonic_time now, const read_outcome& answer) noexcept;

    /// Wakes the reads whose entries were applied.
    void applied(log_index index) noexcept;

    /// Retries all unanswered reads.
    void retry(net::monotonic_time now) noexcept;

    /// Ends the reads that began at or before this time.
    void give_up(net::monotonic_time began, const std::string& reason);

    /// The earliest time at which submit() has something to do.
    [[nodiscard]] net::monotonic_time next_due() const noexcept;

    /// When the oldest read began; no_deadline if there is none.
    [[nodiscard]] net::monotonic_time oldest() const noexcept {
        return empty() ? net::no_deadline : waiting_.front().began;
    }

private:
    /// Oldest first, so reads with the same request are adjacent.
    std::list<waiting_read> waiting_;
    std::uint64_t last_request_;
    const raft_options& options_;
};

} // namespace phoenix::replication::raft
