// A leader's view of one other member: the entries that the member has, and those in flight to it.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "base/part_options.hpp"
#include "raft/consensus/message.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

namespace phoenix::replication::raft {

class replica_progress {
public:
    replica_progress(const member_id& its_id, log_index next) noexcept : id(its_id), next_(next) {}

    [[nodiscard]] replication_state state() const noexcept { return state_; }

    /// Up to this entry, the member's log is durable and equals the leader's log.
    [[nodiscard]] log_index matched() const noexcept { return matched_; }

    /// The next entry to send.
    [[nodiscard]] log_index next() const noexcept { return next_; }

    [[nodiscard]] std::uint64_t session() const noexcept { return session_; }

    [[nodiscard]] bool has_answered_within(net::nanoseconds time, net::monotonic_time now) const noexcept {
        return heard_at && now - *heard_at < time;
    }

    [[nodiscard]] bool can_send(const raft_options& options) const noexcept;

    /// True if the member should be told of this commit index.
    [[nodiscard]] bool is_behind(log_index committed) const noexcept {
        return state_ == replication_state::replicating &&
               sent_commit < std::min(committed, next_.previous());
    }

    /// Records that entries up to `last` were sent.
    void sent(log_index last, std::size_t bytes);

    /// Allows the next probe even if the last one is unanswered.
    void retry() noexcept { is_waiting_ = false; }

    /// Records that the member has all entries up to `index`.
    void acknowledged(log_index index);

    /// Records that the member lacks the entry before next(). Sending continues at `common + 1`, or at `matched() + 1`
    /// if that is later.
    void refused(log_index common);

    void wait_for_snapshot(log_index index);

    /// Records that the transfer of a snapshot has ended. The member's reply to the next entry shows whether the
    /// snapshot was installed.
    void snapshot_ended() noexcept;

    /// Begins a new session, since messages may have been lost.
    void reconnect() noexcept;

    /// Records that the member refuses entries although it acknowledged them earlier. Returns true only if this happens
    /// at least twice in a row, since a single refusal may be older than the acknowledgement.
    [[nodiscard]] bool doubt() noexcept;

    void distrust() noexcept;

    member_id id;
    /// The last round that the member has answered.
    std::uint64_t answered_round = 0;
    /// The highest commit index that was sent to the member.
    log_index sent_commit;
    /// The time of the last reply in this term.
    std::optional<net::monotonic_time> heard_at;
    /// For a former member, the time at which the leader stops trying to tell it of its removal.
    net::monotonic_time kept_until = net::no_deadline;
    /// The value of `append_reply::is_unfit` in the last reply.
    bool is_unfit = false;

private:
    struct flight {
        log_index last;
        std::size_t bytes;
    };

    /// Searches for the last common entry again, in a new session.
    void restart() noexcept;

    replication_state state_ = replication_state::probing;
    std::uint64_t session_ = 1;
    /// Invariant: `matched_ < next_`.
    log_index matched_;
    log_index next_;
    /// True while a probe is unanswered.
    bool is_waiting_ = false;
    unsigned doubts_ = 0;
    std::deque<flight> in_flight_;
    std::size_t bytes_in_flight_ = 0;
};

} // namespace phoenix::replication::raft
