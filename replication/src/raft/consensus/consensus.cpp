#include "raft/consensus/consensus.hpp"

#include <phoenix/config.hpp>
#include <phoenix/replication/error.hpp>

#include "base/number_max.hpp"
#include "base/options_check.hpp"
#include "raft/consensus/input_checks.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <system_error>
#include <tuple>
#include <utility>
#include <variant>

namespace phoenix::replication::raft {

namespace {

/// Limit on the size of the entries that stay in the log after a snapshot (raft_options::trailing_entries).
constexpr std::size_t trailing_bytes_max = 16UL * 1024 * 1024;
/// The leader keeps more entries for a follower that is catching up or receiving a snapshot, up to this size.
constexpr std::size_t retained_bytes_max = 1024UL * 1024 * 1024;

} // namespace

consensus::consensus(const member_id& self, saved_state before, const raft_options& options,
                     std::uint64_t seed, net::monotonic_time now)
    : options_(options), log_(std::move(before.snapshot), std::move(before.entries), before.committed),
      out_(self, before.vote), timer_(options_.election_timeout, seed, now) {
    options_.validate();
    adopt_snapshot_term(now);
    restart_timer(now);
}

// --- Messages.

void consensus::step(net::monotonic_time now, const message& received) {
    PHOENIX_ASSERT(received.to == self(), "a message is for this member", received.to.node, self().node);
    const term present = vote().term;
    check_message(received, present);
    if (leading_ && received.term == present) {
        check_as_leader(received);
    }
    // The standing of the sender is checked before its term is adopted. Otherwise, any linked node could depose a
    // leader by naming a later term.
    if (is_stray(received)) {
        // This member's view may be outdated. In that case, it notices the loss of its leader or its quorum.
        leading_ ? leading_->wake(now) : wake(now);
    } else if (received.term.value > present.value + term_step_max) {
        follow(now, term(present.value + term_step_max), {});
    } else if (const auto* const asked = std::get_if<vote_request>(&received.body)) {
        // Requests for votes, and their replies, bypass the rule that a later term is adopted (Ongaro, section 3.3). A
        // pre-vote names a term that has not begun, and a real request must not depose a leader that works.
        receive(now, received, *asked);
    } else if (const auto* const voted = std::get_if<vote_reply>(&received.body)) {
        receive(now, received, *voted);
    } else if (received.term < present) {
        if (const auto* const request = std::get_if<append_request>(&received.body)) {
            refuse(received, *request); // tells an old leader the new term
        }
    } else {
        if (received.term > present) {
            follow(now, received.term, {});
        }
        std::visit([&](const auto& body) { receive(now, received, body); }, received.body);
    }
    check();
}

void consensus::check_as_leader(const message& received) const {
    if (std::holds_alternative<append_request>(received.body)) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected no append request in term {}, which node {} leads",
                                received.term.value, self().node));
    }
    if (const auto* const reply = std::get_if<append_reply>(&received.body)) {
        expect_between("a reply to a round", 0, leading_->round(), reply->round);
        // A refusal may answer a request from an earlier term, in which the log was longer.
        if (!reply->is_refused) {
            expect_between("an acknowledged index", 0, log_.last().value, reply->index.value);
        }
    } else if (const auto* const request = std::get_if<change_request>(&received.body)) {
        expect_between("a commit index", 0, log_.last().value, request->base.value);
    }
}

bool consensus::is_stray(const message& received) const noexcept {
    if (received.from == self()) {
        return true;
    }
    if (received.from == leader_ || received.term < vote().term) {
        return false;
    }
    const bool is_member = log_.members().has(received.from);
    const bool is_later = received.term > vote().term;
    if (std::holds_alternative<append_request>(received.body)) {
        // A term has only one leader. A member that lags behind may not know the next one as a member, so it accepts a
        // non-member once it has no other leader, or if it has not been added itself.
        const bool may_succeed_leader = is_later && (is_member || !log_.members().has(self()));
        return leader_ && !may_succeed_leader;
    }
    // This member's log may lack the entry that has added the candidate, and its vote may still be needed (Ongaro,
    // section 4.1). So a non-member may ask for votes.
    if (std::holds_alternative<vote_request>(received.body)) {
        return !is_member && leader_ && received.term.value > vote().term.value + term_step_max;
    }
    // Only the leader sends these two. From anybody else, they could force an election or allow a stale read.
    if (std::holds_alternative<campaign_request>(received.body) ||
        std::holds_alternative<read_reply>(received.body)) {
        return true;
    }
    return !is_member && (is_later || std::holds_alternative<transfer_request>(received.body));
}

void consensus::receive(net::monotonic_time now, const message& from, const append_reply& reply) {
    if (leading_) {
        leading_->receive(now, from.from, reply);
    }
}

void consensus::receive(net::monotonic_time now, const message& /*from*/, const campaign_request& request) {
    if (!is_unfit_) {
        cause_ = request.cause;
        start_election(now, true);
    }
}

void consensus::receive(net::monotonic_time now, const message& /*from*/, const transfer_request& request) {
    if (leading_) {
        leading_->transfer(now, request.node, election_cause::requested);
    }
}

void consensus::receive(net::monotonic_time now, const message& from, const change_request& request) {
    if (leading_) {
        leading_->change(now, from.from, request);
    } else {
        out_.send(from.from, proposal_refused{request.id, refusal::no_leader});
    }
}

void consensus::receive(net::monotonic_time now, const message& from, const proposal& offered) {
    if (leading_) {
        leading_->propose(now, from.from, offered);
    } else {
        out_.send(from.from, proposal_refused{offered.id, refusal::no_leader});
    }
}

void consensus::receive(net::monotonic_time /*now*/, const message& /*from*/, const proposal_refused& reply) {
    out_.out.refused.push_back(reply);
}

void consensus::receive(net::monotonic_time now, const message& from, const read_request& request) {
    if (leading_) {
        leading_->read(now, from.from, request.id);
    } else {
        out_.send(from.from, read_reply{request.id, {}, refusal::no_leader});
    }
}

void consensus::receive(net::monotonic_time /*now*/, const message& /*from*/, const read_reply& reply) {
    // A reply is ignored if the read has been abandoned, for example because the leader changed.
    if (std::erase(forwarded_reads_, reply.id) > 0) {
        out_.out.reads.push_back({reply.id, reply.index, reply.why});
    }
}

void consensus::refuse(const message& from, const append_request& request) {
    append_reply reply;
    // The reply repeats `session` and `round` only if the request is from the current term. Both numbers start again in
    // each term, so a sender that has been re-elected could mistake old numbers for current ones.
    if (from.term == vote().term) {
        reply.session = request.session;
        reply.round = request.round;
    }
    reply.is_refused = true;
    reply.index = request.previous;
    // The hint skips all entries whose term is above `previous_term`, since the leader cannot have them before
    // `previous`. Without it, the leader would go back by one entry in each round trip.
    reply.hint = std::max(log_.last_within(request.previous, request.previous_term), log_.committed());
    reply.hint_term = *log_.term_at(reply.hint);
    out_.send(from.from, reply);
}

std::optional<log_index> consensus::find_contradiction(const append_request& request) const noexcept {
    // A leader has all committed entries, and all entries up to one of its own term.
    const log_index certain = log_.last_term() == vote().term ? log_.last() : log_.ever_committed();
    log_index index = request.previous;
    const std::uint16_t own = log_.term_at(index) == request.previous_term ? log_.fingerprint(index) : 0;
    if (log_.rules_out(index, request.previous_term, certain) ||
        (own != 0 && request.fingerprint != 0 && own != request.fingerprint)) {
        return index;
    }
    for (const entry& each : request.entries) {
        index = index.next();
        if (index > log_.last()) {
            break;
        }
        if (log_.rules_out(index, each.term, certain) ||
            (log_.term_at(index) == each.term && log_.time_at(index).value_or(each.time) != each.time)) {
            return index;
        }
    }
    return std::nullopt;
}

bool consensus::disputes(net::monotonic_time now, const message& from, const append_request& request) {
    const std::optional<log_index> index = find_contradiction(request);
    const bool is_known =
        contradicted_ && contradicted_->leader == from.from && contradicted_->term == from.term;
    // A heartbeat that names no entry fits any log, so it cannot refute a contradiction.
    const bool can_refute = request.names_entry() && !(is_known && contradicted_->is_in_snapshot);
    if (!index && can_refute) {
        contradicted_.reset();
        return false;
    }
    if (is_known) {
        // Without a quorum, the leader would have stepped down after its election timeout, which may be the longer one.
        const net::nanoseconds theirs = std::chrono::milliseconds(std::int64_t{1} << request.timeout_bits);
        contradicted_->is_confirmed =
            now - contradicted_->since >= std::max(4 * options_.election_timeout, 2 * theirs);
    } else if (index) {
        contradicted_ = contradiction{from.from, from.term, *index, now};
    }
    return is_known || index;
}

void consensus::receive(net::monotonic_time now, const message& from, const append_request& request) {
    // Raft would let the leader overwrite these entries, since it assumes that no disk is ever rolled back. But they
    // may be the last copy of acknowledged writes. The missing answer deposes a leader that needs this member.
    if (disputes(now, from, request)) {
        follow(now, from.term, {});
        return;
    }
    if (!request.entries.empty() && log_.term_at(request.previous) == request.previous_term) {
        check_entry(request.entries.front(), request.previous_term, log_.time_at(request.previous),
                    from.term);
    }
    last_leader_ = from.from;
    if (role_ != raft::role::follower || leader_ != from.from) {
        follow(now, from.term, from.from);
    }
    // A request that is refused below also shows that the leader is alive. Otherwise, a member would campaign while its
    // log is being repaired.
    timer_.hear_leader(now);
    restart_timer(now);
    cause_ = election_cause::leader_silent;
    // The consistency check (Ongaro, section 3.5). All logs are equal up to the commit index, so an earlier entry
    // passes even if it was compacted, and its term is unknown.
    const bool is_common = request.previous <= log_.committed();
    if (!is_common && log_.term_at(request.previous) != request.previous_term) {
        is_quiet_ = matches_leader_ = false;
        refuse(from, request);
        return;
    }
    matches_leader_ = matches_leader_ || request.names_entry();
    append_missing(request);
    const log_index end(request.previous.value + request.entries.size());
    // The request vouches for this log only up to `end`. Later entries may be left over from a deposed leader, and must
    // not be committed just because the leader's commit index is beyond them.
    log_.commit(std::max(log_.committed(), std::min(request.committed, end)));
    // A quiet member has no timer. It must not become quiet with uncommitted entries, which would stay so for ever.
    is_quiet_ = request.is_last && log_.committed() == log_.last();
    if (request.entries.empty() && request.round == 0) {
        return;
    }
    append_reply reply;
    reply.session = request.session;
    reply.round = request.round;
    reply.is_unfit = is_unfit_;
    // A reply to a heartbeat reports only durable entries, so that it never has to wait for a slow disk.
    reply.index = request.entries.empty() ? std::min(end, log_.durable()) : end;
    out_.send(from.from, reply, reply.index > log_.durable());
}

void consensus::append_missing(const append_request& request) {
    log_index index = request.previous;
    for (const entry& each : request.entries) {
        index = index.next();
        if (index <= log_.last()) {
            // Only a conflict truncates the log. A delayed request may be shorter than the log, and cutting the log to
            // its length would remove entries that this member has already acknowledged.
            if (index <= log_.committed() || log_.term_at(index) == each.term) {
                continue;
            }
            log_.truncate(index);
        }
        log_.append(each);
    }
}

// --- Requests.

void consensus::wake(net::monotonic_time now) noexcept {
    if (std::exchange(is_quiet_, false)) {
        restart_timer(now);
    }
}

void consensus::propose(net::monotonic_time now, const proposal& offered) {
    if (leading_) {
        leading_->propose(now, self(), offered);
    } else if (leader_) {
        wake(now);
        out_.send(leader_, offered);
    } else {
        out_.out.refused.push_back({offered.id, refusal::no_leader});
    }
}

void consensus::read(net::monotonic_time now, std::uint64_t id) {
    if (leading_) {
        leading_->read(now, self(), id);
    } else if (leader_) {
        wake(now);
        forwarded_reads_.push_back(id);
        out_.send(leader_, read_request{id});
    } else {
        out_.out.reads.push_back({id, {}, refusal::no_leader});
    }
}

void consensus::change(net::monotonic_time now, std::uint64_t id, configuration wanted) {
    wanted.old_voters.clear();
    try {
        wanted.validate();
    } catch (const std::system_error&) {
        out_.out.refused.push_back({id, refusal::invalid_members});
        return;
    }
    const change_request request{id, log_.committed(), wanted.encoded()};
    if (leading_) {
        leading_->change(now, self(), request);
    } else if (leader_) {
        wake(now);
        out_.send(leader_, request);
    } else {
        out_.out.refused.push_back({id, refusal::no_leader});
    }
}

void consensus::transfer(net::monotonic_time now, node_id node) {
    if (leading_) {
        leading_->transfer(now, node, election_cause::requested);
    } else if (leader_) {
        wake(now);
        out_.send(leader_, transfer_request{node});
    }
}

void consensus::resign(net::monotonic_time now) {
    if (leading_) {
        leading_->resign(now, election_cause::leader_stopping);
    }
}

// --- Storage.

void consensus::written(net::monotonic_time now, std::uint64_t write) {
    PHOENIX_ASSERT(write <= write_, "only a write that was requested becomes durable", write, write_);
    durable_write_ = std::max(durable_write_, write);
    const bool was_voting = !out_.is_durable();
    out_.note_durable(write);
    if (was_voting && out_.is_durable() && !leader_) {
        // Vote messages waited for this write, so restart the timer. Add time in case other disks are as slow.
        restart_timer(now);
        vote_write_time_ = now - vote_written_at_;
        timer_.extend(vote_write_time_);
    }
    log_.note_durable(write);
    if (leading_) {
        leading_->log_written(now);
    }
    check();
}

void consensus::compact(net::monotonic_time now, snapshot_point point, bool keeps_tail, std::size_t share) {
    // If the log were cut at the snapshot, a follower that lacks one entry would need the whole state. And under steady
    // writes, a follower that has just received a snapshot would need the next one, again and again.
    const log_index needed = leading_ ? leading_->needed_from(now) : log_.last();
    log_index keep_after = log_.last();
    for (std::size_t bytes = 0; keeps_tail && keep_after > log_.base(); keep_after = keep_after.previous()) {
        const bool is_trailing = log_.last().value - keep_after.value < options_.trailing_entries &&
                                 bytes < std::min(share, trailing_bytes_max);
        if (!is_trailing && (keep_after <= needed || bytes >= retained_bytes_max)) {
            break;
        }
        bytes += log_.at(keep_after).cost();
    }
    log_.compact(std::move(point), keep_after);
}

bool consensus::disputes(net::monotonic_time now, const snapshot_point& point) {
    const auto contradicts = [this](const term_start& claim) {
        return log_.rules_out(claim.index, claim.term, log_.ever_committed());
    };
    const auto found = std::ranges::find_if(point.terms, contradicts);
    const term_start claim = found != point.terms.end() ? *found : term_start{point.index, point.term};
    if (!contradicts(claim)) {
        return false;
    }
    if (leader_ && leader_ == last_leader_) {
        contradicted_ = contradiction{.leader = leader_,
                                      .term = vote().term,
                                      .index = claim.index,
                                      .since = now,
                                      .is_in_snapshot = true};
        follow(now, vote().term, {});
    }
    return true;
}

void consensus::installed(net::monotonic_time now, const member_id& from, std::uint64_t session,
                          snapshot_point point) {
    // A snapshot can take long to arrive. If this member has won an election meanwhile, it has all committed entries.
    if (leading_) {
        return;
    }
    if (role_ != raft::role::follower) {
        follow(now, vote().term, {});
    }
    if (point.index > log_.committed()) {
        log_.install(std::move(point));
        adopt_snapshot_term(now);
    }
    if (leader_ == from) {
        timer_.hear_leader(now);
        restart_timer(now);
        append_reply reply;
        reply.session = session;
        reply.is_unfit = is_unfit_;
        // The log may go on beyond the snapshot, but only its committed part is known to equal the leader's.
        reply.index = std::min(log_.committed(), log_.durable());
        out_.send(from, reply);
    }
    check();
}

void consensus::adopt_snapshot_term(net::monotonic_time now) {
    if (log_.snapshot().term > vote().term) {
        follow(now, log_.snapshot().term, {});
    }
}

void consensus::snapshot_ended(const snapshot_task& task) noexcept {
    if (leading_) {
        leading_->snapshot_ended(task);
    }
}

void consensus::set_round_trip(net::nanoseconds round_trip) noexcept {
    // An election takes two round trips, and the random part of the timeout must be longer than one.
    options_.election_timeout =
        std::max(timer_.promise(), std::min(4 * round_trip, options_.election_timeout_max));
    timer_.set_timeout(options_.election_timeout);
}

void consensus::lost(net::monotonic_time now, const member_id& peer) {
    if (leading_) {
        leading_->lost(now, peer);
    } else if (leader_ == peer) {
        cause_ = election_cause::connection_lost;
        for (const std::uint64_t each : std::exchange(forwarded_reads_, {})) {
            out_.out.reads.push_back({each, {}, refusal::leader_changed});
        }
        wake(now);
    }
}

void consensus::tell_if_removed(net::monotonic_time now, const member_id& peer) {
    if (leading_) {
        leading_->tell_if_removed(now, peer);
    }
}

// --- Output.

net::monotonic_time consensus::next_tick() const noexcept {
    if (leading_) {
        return leading_->next_tick();
    }
    // No election begins while a vote is being written. On a slow disk, each one would otherwise be replaced by the
    // next before its requests have left.
    const bool may_time_out = !is_quiet_ && (leader_ || (can_lead() && out_.is_durable()));
    return may_time_out ? timer_.due() : net::no_deadline;
}

void consensus::flush_leader(net::monotonic_time now) {
    if (leading_ && is_unfit_ && !leading_->is_quiet()) {
        leading_->resign(now, election_cause::leader_unfit);
    }
    if (leading_ && !leading_->flush(now)) {
        cause_ = election_cause::quorum_lost;
        follow(now, vote().term, {});
        campaign(now); // the pre-vote tells the remaining followers that they have no leader
    }
}

void consensus::tick(net::monotonic_time now, output& out) {
    if (!leading_ && now >= next_tick()) {
        // Forget the leader even on a learner, which cannot campaign, so that no requests go to a failed leader.
        set_leader({});
        restart_timer(now);
        campaign(now);
    }
    flush_leader(now);
    out.take(out_.out);
    // The vote and the entries share one write, so that no crash leaves an entry on disk without its term.
    if (out_.has_unwritten() || log_.has_unwritten()) {
        out.write = ++write_;
        if (out_.has_unwritten()) {
            out.vote = vote();
            out_.note_written(write_);
            vote_written_at_ = now;
        }
        if (log_.has_unwritten()) {
            out.unwritten = log_.take_unwritten(write_);
        }
    } else if (durable_write_ == write_) {
        // No write is pending, so no call of written() would ever release these messages.
        std::ranges::move(out.messages_after, std::back_inserter(out.messages));
        out.messages_after.clear();
    }
    out.applicable = take_applicable();
    check();
}

index_range consensus::take_applicable() noexcept {
    constexpr std::size_t apply_bytes = 1024UL * 1024;
    return log_.take_applicable(apply_bytes);
}

void consensus::check() const noexcept {
    PHOENIX_ASSERT(leading_.has_value() == (role_ == raft::role::leader), "only a leader leads", role_);
    PHOENIX_ASSERT(!leading_ || leader_ == self(), "a leader knows itself", leader_.node, self().node);
    PHOENIX_ASSERT(log_.last_term() <= vote().term || log_.last() == log_.base(),
                   "the log has no entries of later terms", log_.last_term().value, vote().term.value);
}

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
    // A member that hears a leader elects no other (Ongaro, section 4.2.3). Otherwise, one node with a bad link could
    // depose a leader that works, and a leader could serve stale reads under its lease. A transfer is exempt, since the
    // leader has asked for it, and has given up its lease.
    const bool is_refused = !(request.is_transfer && is_member) && is_bound(now);
    if (is_refused && !request.is_pre_vote) {
        return; // without adopting the term, which would depose the leader
    }
    // The election restriction (Ongaro, section 3.6.1). Each committed entry is on a majority, so a candidate that
    // lacks one cannot win, and then overwrite it.
    const bool is_complete = log_.is_covered_by(request.last, request.last_term);
    if (request.is_pre_vote) {
        // On a long link, the promise ends before a leader that this member has just woken can answer.
        const bool expects_leader = leader_ && !request.is_transfer && timer_.silence(now) < timer_.timeout();
        const bool is_granted = !is_refused && !expects_leader && is_complete && from.term > vote().term;
        if (is_granted) {
            yield_to(now, from.from, request);
        }
        // A refusal names this member's term. Without it, a candidate with the longer log but the earlier term would
        // never catch up, and the two would refuse each other for ever.
        out_.send_in(is_granted ? from.term : vote().term, from.from, vote_reply{true, is_granted});
        return;
    }
    if (from.term > vote().term) {
        follow(now, from.term, {});
    }
    // Two leaders of one term would need two votes of one member (Ongaro, section 3.4). The same candidate gets the
    // vote again, since the first reply may have been lost.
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
    // A granted pre-vote names the term that this member would begin. Adopting it would raise the term without a
    // quorum, which is the disruption that pre-votes prevent (Ongaro, section 9.6).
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
    if (!std::ranges::contains(votes_, from.from, &received_vote::from)) {
        votes_.push_back({from.from, reply.is_granted});
    }
    if (!reply.is_granted) {
        // The vote may be split, so retry early. But leave time for a deciding vote to be written to disk.
        timer_.hurry(net::later(now, reply.is_pre_vote ? net::nanoseconds(0) : vote_write_time_));
    }
    count_votes(now);
}

void consensus::yield_to(net::monotonic_time now, const member_id& rival, const vote_request& request) {
    // The ids change sides, so that the lower id wins if the logs are equal.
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
    // A configuration is active as soon as it is appended, so this member wins the election with its own vote. The
    // entry gets a new term, so that it cannot be mistaken for one that the last leader has put at the same index.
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
    // The vote need not be durable yet. Requests to other voters have waited for it, and a single voter commits nothing
    // before its write is complete.
    PHOENIX_ASSERT(role_ == raft::role::candidate && vote().voted_for == self(),
                   "only a candidate of this term becomes its leader", role_, vote().voted_for.node,
                   self().node);
    role_ = raft::role::leader;
    contradicted_.reset();
    set_leader(self());
    const term_opening opening{cause_, self().node,
                               cluster_time_ ? std::min(cluster_time_(), usual_incarnation_max) : 0};
    leading_.emplace(log_, options_, out_, opening, timer_.promise(), now, time_min_);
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
    // The vote stays within a term. A candidate that has lost and steps down must not vote a second time.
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
    // The former leader may never answer the reads that were forwarded to it, so their callers must ask again.
    leader_ = leader;
    for (const std::uint64_t each : std::exchange(forwarded_reads_, {})) {
        out_.out.reads.push_back({each, {}, refusal::leader_changed});
    }
}

void raft_options::validate() const {
    constexpr options_check expect("node_options");
    constexpr net::nanoseconds zero(0);
    expect(election_timeout >= std::chrono::milliseconds(4), "elections.election_timeout", "at least 4 ms");
    expect(election_timeout_max >= zero && election_timeout_max <= std::chrono::hours(1),
           "elections.election_timeout_max", "from 0 to 1 h");
    expect(clock_drift_percent < 100, "tuning.raft_group.clock_drift_percent", "less than 100");
    expect(append_bytes_max > 0, "tuning.raft_group.append_bytes_max", "at least 1");
    expect(in_flight_messages_max > 0, "tuning.raft_group.in_flight_messages_max", "at least 1");
    expect(in_flight_bytes_max >= append_bytes_max, "tuning.raft_group.in_flight_bytes_max",
           "at least append_bytes_max");
    expect(forwarded_bytes_max > 0, "tuning.raft_group.forwarded_bytes_max", "at least 1");
    expect(uncommitted_bytes_max > 0, "tuning.raft_group.uncommitted_bytes_max", "at least 1");
    expect(quiet_after >= heartbeat_interval(), "tuning.raft_group.quiet_after",
           "at least the interval of heartbeats");
}

} // namespace phoenix::replication::raft
