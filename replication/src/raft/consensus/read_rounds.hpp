// Confirms a leader's reads, and keeps its lease.
//
// A leader may have been replaced without knowing it. So it numbers its heartbeats in rounds, and a read waits until a
// quorum has answered a round that began after the read. By answering, these members also promise not to elect another
// leader for one election timeout, which gives the leader a lease. Source: D. Ongaro, "Consensus: Bridging Theory and
// Practice", 2014, section 6.4.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include <cstdint>
#include <deque>
#include <optional>

namespace phoenix::replication::raft {

class read_rounds {
public:
    struct read {
        member_id from;
        std::uint64_t id;
    };

    explicit read_rounds(net::nanoseconds lease_length) noexcept : lease_length_(lease_length) {}

    /// The number of the latest round; 0 before the first one.
    [[nodiscard]] std::uint64_t latest() const noexcept { return latest_; }

    [[nodiscard]] bool has_reads() const noexcept { return !reads_.empty(); }

    [[nodiscard]] bool has_unanswered() const noexcept { return !unanswered_.empty(); }

    /// True if a read is waiting for a round that has not begun.
    [[nodiscard]] bool needs_round() const noexcept { return has_reads() && reads_.back().round > latest_; }

    /// True if no other member can be the leader at this time.
    [[nodiscard]] bool has_lease(net::monotonic_time now) const noexcept {
        return !has_given_up_lease_ && now < lease_end_;
    }

    /// Ends the lease for the rest of the term. Needed once a member is asked to campaign, since it can win any time.
    void give_up_lease() noexcept { has_given_up_lease_ = true; }

    void add(const read& asked) { reads_.push_back({asked, latest_ + 1}); }

    /// Begins a round, and returns its number.
    std::uint64_t begin(net::monotonic_time now) {
        unanswered_.push_back({++latest_, now});
        return latest_;
    }

    /// Records that a quorum has answered this round.
    void confirm(std::uint64_t round) noexcept {
        for (; !unanswered_.empty() && unanswered_.front().number <= round; unanswered_.pop_front()) {
            confirmed_ = unanswered_.front().number;
            // The members made their promises after the round began, so the lease counts from the round's start.
            lease_end_ = net::later(unanswered_.front().began, lease_length_);
        }
    }

    /// Removes the oldest read if it is confirmed, and returns it.
    [[nodiscard]] std::optional<read> take_confirmed() noexcept {
        return has_reads() && reads_.front().round <= confirmed_ ? take() : std::nullopt;
    }

    /// Removes the oldest read, and returns it.
    [[nodiscard]] std::optional<read> take() noexcept {
        if (!has_reads()) {
            return std::nullopt;
        }
        const read oldest = reads_.front().asked;
        reads_.pop_front();
        return oldest;
    }

private:
    struct waiting_read {
        read asked;
        /// The first round that can confirm the read.
        std::uint64_t round;
    };

    struct started_round {
        std::uint64_t number;
        net::monotonic_time began;
    };

    const net::nanoseconds lease_length_;
    /// Invariant: `confirmed_ <= latest_`.
    std::uint64_t latest_ = 0;
    std::uint64_t confirmed_ = 0;
    std::deque<started_round> unanswered_;
    std::deque<waiting_read> reads_;
    net::monotonic_time lease_end_;
    bool has_given_up_lease_ = false;
};

} // namespace phoenix::replication::raft
