// The part of the class `consensus` that elects leaders.
#include <phoenix/replication/raft/core/consensus.hpp>

#include <algorithm>
#include <tuple>
#include <utility>

namespace phoenix::replication::raft {

bool consensus::is_bound(net::monotonic_time now) const noexcept {
    return leading_ || is_quiet_ || timer_.has_promised(now);
}

void consensus::receive(net::monotonic_time now, const message& from, const vote_request& request) {
    // A former member may not know that it was removed, and may keep asking for votes forever. Its requests must not
    // wake a quiet group (an idle group whose heartbeats are paused).
    const bool is_member = log_.members().has(from.from);
    if (leading_ && is_member) {
        leading_->wake(now); // tells the candidate that there is a leader
    }
    if (is_quiet_ && is_member) {
        is_quiet_ = false;
        // Either the leader has failed, or only the candidate cannot reach it. In the second case, an unsolicited reply
        // makes the leader send heartbeats again before this member's timer expires.
        append_reply reminder;
        reminder.is_unfit = is_unfit_;
        out_.send(leader_, reminder);
        timer_.hear_leader(now);
        restart_timer(now);
    }
    if (request.is_pre_vote && from.from == leader_ && from.term > vote().term) {
        set_leader({}); // the leader is campaigning, so it has stepped down
        timer_.hurry(now);
    }
    const bool is_refused = !(request.is_transfer && is_member) && is_bound(now);
    if (is_refused && !request.is_pre_vote) {
        return; // without adopting the term, which would depose the leader
    }
    const bool is_complete = log_.is_covered_by(request.last, request.last_term);
    if (request.is_pre_vote) {
        const bool is_granted = !is_refused && is_complete && from.term > vote().term;
        if (is_granted) {
            yield_to(now, from.from, request);
        }
        out_.send_in(is_granted ? from.term : vote().term, from.from, vote_reply{true, is_granted});
        return;
    }
    if (from.term > vote().term) {
        follow(now, from.term, {});
    }
    const bool is_free = !vote().voted_for && !leader_;
    const bool is_granted =
        is_complete && from.term == vote().term && (is_free || vote().voted_for == from.from);
    if (is_granted) {
        out_.set_vote({vote().term, from.from});
        restart_timer(now);
    }
    out_.send(from.from, vote_reply{false, is_granted});
}

void consensus::receive(net::monotonic_time now, const message& from, const vote_reply& reply) {
    const bool is_pre_vote_won = reply.is_pre_vote && reply.is_granted;
    const term expected = is_pre_vote_won ? vote().term.next() : vote().term;
    if (!is_pre_vote_won && from.term > vote().term) {
        follow(now, from.term, {});
        return;
    }
    const raft::role asked_as = reply.is_pre_vote ? raft::role::pre_candidate : raft::role::candidate;
    if (from.term != expected || role_ != asked_as || !log_.members().has(from.from)) {
        return;
    }
    if (std::ranges::find(votes_, from.from, &received_vote::from) == votes_.end()) {
        votes_.push_back({from.from, reply.is_granted});
    }
    if (!reply.is_granted) {
        // The vote may be split, so retry early. But leave time for a deciding vote to be written to disk.
        timer_.hurry(net::later(now, reply.is_pre_vote ? net::nanoseconds(0) : vote_write_time_));
    }
    count_votes(now);
}

void consensus::yield_to(net::monotonic_time now, const member_id& rival, const vote_request& request) {
    const bool is_better = std::tuple(request.last_term, request.last, self()) >
                           std::tuple(log_.last_term(), log_.last(), rival);
    // Yield only once per term, since the rival may be unable to reach a quorum.
    if (role_ == raft::role::pre_candidate && is_better && yielded_in_ != vote().term) {
        yielded_in_ = vote().term;
        follow(now, vote().term, {});
    }
}

void consensus::count_votes(net::monotonic_time now) {
    const auto count = [&](bool is_granted) {
        return log_.members().has_quorum([&](const member_id& id) {
            const auto found = std::ranges::find(votes_, id, &received_vote::from);
            return found != votes_.end() && found->is_granted == is_granted;
        });
    };
    if (count(true)) {
        if (role_ == raft::role::pre_candidate) {
            start_election(now, false);
        } else {
            lead(now);
        }
    } else if (count(false)) {
        follow(now, vote().term, {});
    }
}

bool consensus::can_lead() const noexcept {
    // A voter whose removal is not committed must still campaign: it may be the only voter with a complete log. Every
    // configuration but the latest counts as committed, even if the commit index lags after a restart.
    const log_index latest = log_.members_since();
    const log_index settled = latest > log_.committed() ? latest.previous() : log_.committed();
    const bool is_voter = log_.members().is_voter(self()) || log_.members_at(settled).is_voter(self());
    return is_voter && !leading_;
}

void consensus::campaign(net::monotonic_time now) {
    // An unfit member may be the only one with a complete log. If so, it leads until another member catches up.
    if (can_lead() && (!is_unfit_ || timer_.silence(now) >= 10 * options_.election_timeout)) {
        start_pre_vote(now);
    }
    check();
}

void consensus::recover(net::monotonic_time now, std::uint64_t cluster_id, election_cause cause) {
    follow(now, vote().term.next(), {});
    configuration alone;
    alone.cluster_id = cluster_id;
    alone.voters = {member{self()}};
    log_.append({vote().term, log_.last_time(), entry_kind::configuration, alone.encoded()});
    cause_ = cause;
    start_election(now, false);
    check();
}

void consensus::start_pre_vote(net::monotonic_time now) {
    set_leader({});
    role_ = raft::role::pre_candidate;
    is_quiet_ = false;
    ask_for_votes(now, vote().term.next(), false);
    if (role_ == raft::role::pre_candidate) {
        timer_.hurry(now); // retry early: pre-votes are harmless, and late answers count for the retry
    }
}

void consensus::start_election(net::monotonic_time now, bool is_transfer) {
    if (!can_lead()) {
        return;
    }
    set_leader({});
    role_ = raft::role::candidate;
    is_quiet_ = false;
    out_.set_vote({vote().term.next(), self()});
    ask_for_votes(now, vote().term, is_transfer);
}

void consensus::ask_for_votes(net::monotonic_time now, term wanted, bool is_transfer) {
    restart_timer(now);
    votes_ = {{self(), true}};
    vote_request request;
    request.last = log_.last();
    request.last_term = log_.last_term();
    request.is_pre_vote = role_ == raft::role::pre_candidate;
    request.is_transfer = is_transfer;
    for (const member& each : log_.members().all()) {
        if (each.id != self() && log_.members().is_voter(each.id)) {
            out_.send_in(wanted, each.id, request);
        }
    }
    count_votes(now);
}

void consensus::lead(net::monotonic_time now) {
    role_ = raft::role::leader;
    contradicted_.reset();
    set_leader(self());
    leading_.emplace(log_, options_, out_, cause_, now);
}

void consensus::follow(net::monotonic_time now, term present, const member_id& leader) {
    PHOENIX_ASSERT(present >= vote().term, "terms never decrease", present.value, vote().term.value);
    if (leading_) {
        leading_->end();
        leading_.reset();
    }
    role_ = raft::role::follower;
    is_quiet_ = false;
    votes_.clear();
    if (present > vote().term) {
        out_.set_vote({present, {}});
    }
    set_leader(leader);
    restart_timer(now);
}

void consensus::restart_timer(net::monotonic_time now) noexcept {
    const std::uint32_t own = log_.members().priority_of(self());
    timer_.restart(now, std::ranges::any_of(log_.members().voters,
                                            [&](const member& each) { return each.priority > own; }));
}

void consensus::set_leader(const member_id& leader) {
    if (leader_ == leader) {
        return;
    }
    leader_ = leader;
    for (const std::uint64_t each : std::exchange(forwarded_reads_, {})) {
        out_.out.reads.push_back({each, {}, refusal::leader_changed});
    }
}

} // namespace phoenix::replication::raft
