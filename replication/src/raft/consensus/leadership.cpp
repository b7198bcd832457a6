#include "raft/consensus/leadership.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <bit>
#include <chrono>
#include <utility>

namespace phoenix::replication::raft {

namespace {

/// A leader whose disk has not completed a write for this long hands over to another member.
constexpr net::nanoseconds leader_disk_timeout = std::chrono::seconds(1);

} // namespace

leadership::leadership(entry_log& log, const raft_options& options, outbox& out, const term_opening& opening,
                       net::nanoseconds promise, net::monotonic_time now, std::chrono::microseconds time_min)
    : log_(log), options_(options), out_(out), began_(now), time_before_(std::max(log.last_time(), time_min)),
      first_(log.last().next()), rounds_(promise / 100 * (100 - options.clock_drift_percent)),
      heartbeat_due_(now), worked_at_(now), awake_since_(now),
      preference_due_(net::later(now, 10 * options.election_timeout)) {
    add_peers(first_);
    // Entries of earlier terms are committed only together with one of this term. Without the no-op, they and all reads
    // would wait for the next proposal (Ongaro, section 6.4).
    append(entry_kind::no_op, opening.encode(), now);
}

replica_progress* leadership::find(const member_id& id) noexcept {
    const auto found = std::ranges::find(peers_, id, &replica_progress::id);
    return found != peers_.end() ? &*found : nullptr;
}

void leadership::wake(net::monotonic_time now) noexcept {
    worked_at_ = now;
    if (std::exchange(is_quiet_, false)) {
        heartbeat_due_ = awake_since_ = now;
    }
}

// --- Requests.

void leadership::refuse(const member_id& to, std::uint64_t id, refusal why) {
    if (to == out_.self()) {
        out_.out.refused.push_back({id, why});
    } else {
        out_.send(to, proposal_refused{id, why});
    }
}

void leadership::propose(net::monotonic_time now, const member_id& from, const proposal& offered) {
    wake(now);
    if (from != out_.self() && !log_.members().has(from)) {
        refuse(from, offered.id, refusal::no_leader);
    } else if (transfer_) {
        // The successor needs the whole log, and might never catch up with a growing one (Ongaro, section 3.10).
        refuse(from, offered.id, refusal::transferring);
    } else if (log_.uncommitted_bytes() >= options_.uncommitted_bytes_max) {
        refuse(from, offered.id, refusal::too_much);
    } else {
        append(offered.kind, offered.data, now);
    }
}

void leadership::append(entry_kind kind, shared_bytes data, net::monotonic_time now) {
    wake(now);
    if (log_.durable() == log_.last()) {
        unwritten_since_ = now;
    }
    log_.append({out_.vote().term, time(now), kind, std::move(data)});
}

// --- Reads.

void leadership::read(net::monotonic_time now, const member_id& from, std::uint64_t id) {
    wake(now);
    if (options_.uses_leases && rounds_.has_lease(now) && is_ready_to_read()) {
        answer({from, id}, log_.committed(), {});
    } else {
        rounds_.add({from, id});
    }
}

bool leadership::is_ready_to_read() const noexcept {
    // Until this leader has committed an entry of its own term, it may not know which earlier entries are committed.
    return log_.committed() >= first_;
}

void leadership::answer(const read_rounds::read& asked, log_index index, refusal why) {
    if (asked.from == out_.self()) {
        out_.out.reads.push_back({asked.id, index, why});
    } else {
        out_.send(asked.from, read_reply{asked.id, index, why});
    }
}

void leadership::confirm_reads() {
    if (rounds_.has_unanswered()) {
        rounds_.confirm(log_.members().reached([&](const member_id& id) {
            const replica_progress* const peer = find(id);
            return peer != nullptr ? peer->answered_round : id == out_.self() ? rounds_.latest() : 0;
        }));
    }
    if (!is_ready_to_read()) {
        return;
    }
    while (const std::optional<read_rounds::read> next = rounds_.take_confirmed()) {
        answer(*next, log_.committed(), {});
    }
}

void leadership::end() {
    while (const std::optional<read_rounds::read> next = rounds_.take()) {
        answer(*next, {}, refusal::leader_changed);
    }
}

// --- Replies.

void leadership::receive(net::monotonic_time now, const member_id& from, const append_reply& reply) {
    replica_progress* const peer = find(from);
    if (peer == nullptr || peer->state() == replication_state::unreliable || reply.index > log_.last()) {
        return;
    }
    if (is_quiet_ && (reply.is_refused || reply.round == 0 || is_silent(*peer, now))) {
        wake(now); // the member expects heartbeats: it woke up, or missed the start of the quiet period
    }
    // Any reply of this term, even a refusal, shows that the member accepts this leader. But only a reply of the
    // present session describes its log: a late refusal would throw away the progress that was made since.
    peer->heard_at = now;
    peer->is_unfit = reply.is_unfit;
    peer->answered_round = std::max(peer->answered_round, reply.round);
    if (reply.session == peer->session()) {
        if (!reply.is_refused) {
            peer->acknowledged(reply.index);
            advance_members(now);
        } else if (reply.index > peer->matched()) {
            peer->refused(log_.last_within(reply.hint, reply.hint_term));
        } else if (peer->doubt()) {
            // The member lacks entries that it has acknowledged, so its disk has lost them, and perhaps its vote, too.
            // Sending them again would hide that the member can no longer be trusted in an election.
            peer->distrust();
            out_.out.unreliable.push_back(from);
        }
    }
    update_commit(now);
    confirm_reads();
}

void leadership::log_written(net::monotonic_time now) {
    unwritten_since_ = log_.durable() == log_.last() ? net::no_deadline : now;
    update_commit(now);
    confirm_reads();
}

bool leadership::needs_snapshot(const snapshot_task& task) const noexcept {
    const auto found = std::ranges::find(peers_, task.to, &replica_progress::id);
    return found != peers_.end() && found->session() == task.session &&
           found->state() == replication_state::restoring;
}

void leadership::snapshot_ended(const snapshot_task& task) noexcept {
    replica_progress* const found = find(task.to);
    if (found != nullptr && found->session() == task.session) {
        found->snapshot_ended();
    }
}

void leadership::lost(net::monotonic_time now, const member_id& peer) {
    wake(now);
    replica_progress* const found = find(peer);
    if (found != nullptr && found->state() != replication_state::unreliable) {
        found->reconnect();
    }
}

void leadership::update_commit(net::monotonic_time now) {
    if (log_.committed() == log_.last()) {
        return;
    }
    // The leader sends entries while it writes them (Ongaro, section 10.2.1), so its own copy counts only once it is
    // durable. Otherwise, its crash could leave a committed entry on a minority.
    const log_index agreed(log_.members().reached([&](const member_id& id) {
        const replica_progress* const peer = find(id);
        const log_index own = log_.durable();
        return (peer != nullptr ? peer->matched() : id == out_.self() ? own : log_index()).value;
    }));
    // A majority is not enough for an entry of an earlier term: a member whose last entry has a later term could still
    // win, and overwrite it. An entry of this term on a majority rules that out (Ongaro, section 3.6.2).
    const bool is_of_this_term = agreed >= first_;
    if (agreed <= log_.committed() || !is_of_this_term) {
        return;
    }
    PHOENIX_ASSERT(log_.at(agreed).term == out_.vote().term,
                   "a leader counts replicas only for entries of its term", agreed.value,
                   log_.at(agreed).term.value, out_.vote().term.value);
    log_.commit(agreed);
    advance_members(now);
}

log_index leadership::needed_from(net::monotonic_time now) const noexcept {
    log_index needed = log_.last();
    for (const replica_progress& each : peers_) {
        if (is_responsive(each, now)) {
            needed = std::min(needed, each.matched());
        } else if (each.state() == replication_state::restoring ||
                   (each.state() == replication_state::probing && !is_silent(each, now))) {
            needed = std::min(needed, each.next().previous());
        }
    }
    return needed;
}

// --- Sending.

bool leadership::is_idle(net::monotonic_time now) const noexcept {
    // Nothing is repeated in a quiet group, so every member that answers must have the log and the commit index first.
    // A member that is down does not count, or it would keep all of its groups awake.
    return now - worked_at_ >= options_.quiet_after && !rounds_.has_reads() && !transfer_ &&
           log_.committed() == log_.last() && log_.durable() == log_.last() &&
           std::ranges::all_of(peers_, [&](const replica_progress& each) {
               return is_silent(each, now) ||
                      (each.state() == replication_state::replicating && each.matched() == log_.last() &&
                       each.sent_commit == log_.committed());
           });
}

bool leadership::flush(net::monotonic_time now) {
    if (is_quiet_) {
        return true;
    }
    // A leader that hears no quorum steps down (Ongaro, section 6.2). Its heartbeats may still arrive, and would keep
    // the others from electing a leader that can commit.
    const bool has_quorum = log_.members().has_quorum([&](const member_id& id) {
        const replica_progress* const peer = find(id);
        return peer != nullptr ? peer->has_answered_within(options_.election_timeout, now)
                               : id == out_.self();
    });
    if (!has_quorum && now - awake_since_ >= options_.election_timeout) {
        return false;
    }
    check_own_fitness(now);
    const bool is_beat = now >= heartbeat_due_;
    is_quiet_ = is_beat && is_idle(now);
    std::uint64_t round = 0;
    if (is_beat || rounds_.needs_round()) {
        round = rounds_.begin(now);
    }
    if (is_beat) {
        heartbeat_due_ = net::later(now, options_.heartbeat_interval());
    }
    for (replica_progress& each : peers_) {
        if (is_beat) {
            each.retry();
        }
        // A member that is being probed also gets a heartbeat, which it can answer without waiting for its disk.
        const bool is_enough = send_entries(each, round, now) &&
                               (each.state() != replication_state::probing || !is_beat || now == began_);
        if (!is_enough && (round != 0 || each.is_behind(log_.committed()))) {
            send_heartbeat(each, round);
        }
    }
    drop_former_peers(now);
    // A removed leader stays until its removal is committed, since the others may be unable to elect a leader without
    // it (Ongaro, section 4.2.2). Naming a successor then saves them an election timeout.
    const bool is_removed = log_.committed() >= log_.members_since() && !log_.members().is_voter(out_.self());
    if (is_removed) {
        if (const replica_progress* const next = successor(now)) {
            out_.send(next->id, campaign_request{election_cause::leader_removed});
        }
        return false;
    }
    advance_transfer(now);
    update_commit(now);
    confirm_reads();
    return true;
}

bool leadership::is_silent(const replica_progress& peer, net::monotonic_time now) const noexcept {
    return !peer.has_answered_within(4 * options_.election_timeout, now);
}

bool leadership::send_entries(replica_progress& to, std::uint64_t round, net::monotonic_time now) {
    bool has_sent = false;
    while (to.next() <= log_.last() && to.can_send(options_)) {
        if (to.next() <= log_.base()) {
            if (is_silent(to, now)) {
                break; // the member gets a snapshot when it answers again
            }
            to.wait_for_snapshot(log_.snapshot().index);
            out_.out.snapshots.push_back({to.id, to.session()});
            break;
        }
        append_request request = request_after(to, to.next().previous(), round);
        // Probes are kept small, since they may be refused and are repeated until they are answered.
        const std::size_t bytes_wanted = to.state() == replication_state::probing
                                             ? std::min<std::size_t>(options_.append_bytes_max, 4096)
                                             : options_.append_bytes_max;
        index_range sent = log_.prefix({to.next(), log_.last()}, bytes_wanted);
        if (to.state() == replication_state::probing && log_.at(sent.last).is_large()) {
            if (sent.last == to.next()) {
                break; // the next heartbeat serves as the probe
            }
            sent.last = sent.last.previous();
        }
        request.entries = log_.copy(sent);
        to.sent_commit = std::max(to.sent_commit, std::min(log_.committed(), sent.last));
        to.sent(sent.last, log_.cost(sent));
        out_.send(to.id, std::move(request));
        has_sent = true;
    }
    return has_sent;
}

void leadership::send_heartbeat(replica_progress& to, std::uint64_t round) {
    // After a failed snapshot transfer, there may be no entry to send, so the heartbeat serves as the probe.
    const bool is_probe =
        to.state() == replication_state::probing &&
        (to.next() > log_.last() || (to.next() > log_.base() && log_.at(to.next()).is_large()));
    const bool is_replicating = to.state() == replication_state::replicating;
    log_index previous = is_replicating || is_probe ? to.next().previous() : to.matched();
    // The term of a compacted entry is unknown. Index 0 fits any log, and commits nothing.
    if (previous < log_.base()) {
        previous = {};
    }
    append_request request = request_after(to, previous, round);
    request.is_last = is_quiet_;
    to.sent_commit = std::max(to.sent_commit, std::min(log_.committed(), previous));
    out_.send(to.id, std::move(request));
}

append_request leadership::request_after(const replica_progress& to, log_index previous,
                                         std::uint64_t round) const {
    append_request made;
    made.session = to.session();
    made.round = round;
    made.previous = previous;
    made.previous_term = *log_.term_at(previous);
    made.fingerprint = log_.fingerprint(previous);
    made.committed = log_.committed();
    const auto timeout_ms =
        static_cast<std::uint64_t>(options_.election_timeout / std::chrono::milliseconds(1));
    made.timeout_bits = static_cast<std::uint8_t>(std::min(64 - std::countl_zero(timeout_ms), 31));
    return made;
}

// --- Members.

void leadership::add_peers(log_index next) {
    for (const member& each : log_.members().all()) {
        if (each.id != out_.self() && find(each.id) == nullptr) {
            peers_.emplace_back(each.id, next);
        }
    }
}

void leadership::tell_if_removed(net::monotonic_time now, const member_id& peer) {
    if (peer.node != out_.self().node && find(peer) == nullptr) {
        wake(now);
        peers_.emplace_back(peer, log_.last().next()).heard_at = now;
        may_have_former_peers_ = true;
    }
}

void leadership::drop_former_peers(net::monotonic_time now) {
    // A member that has removed itself waits for the commit. So it is kept until then, even if it is slow.
    if (!may_have_former_peers_ || log_.committed() < log_.members_since()) {
        return;
    }
    for (replica_progress& each : peers_) {
        const net::monotonic_time limit = net::later(now, 4 * options_.election_timeout);
        each.kept_until = log_.members().has(each.id) ? net::no_deadline : std::min(each.kept_until, limit);
    }
    std::erase_if(peers_, [&](const replica_progress& each) {
        const bool is_informed = each.state() == replication_state::replicating &&
                                 each.next() > log_.members_since() &&
                                 each.sent_commit >= log_.members_since();
        return !log_.members().has(each.id) &&
               (is_informed || each.kept_until <= now || is_silent(each, now) ||
                each.state() == replication_state::unreliable);
    });
    may_have_former_peers_ = std::ranges::any_of(
        peers_, [&](const replica_progress& each) { return !log_.members().has(each.id); });
}

bool leadership::is_responsive(const replica_progress& peer, net::monotonic_time now) const noexcept {
    return peer.state() == replication_state::replicating &&
           peer.has_answered_within(options_.election_timeout, now);
}

void leadership::append(const configuration& members, net::monotonic_time now) {
    PHOENIX_ASSERT(log_.committed() >= std::max(first_, log_.members_since()),
                   "the members change only after the no-op and the previous change are committed",
                   log_.committed().value, first_.value, log_.members_since().value);
    append(entry_kind::configuration, members.encoded(), now);
    add_peers(log_.last());
    may_have_former_peers_ = true;
}

std::optional<refusal> leadership::check_change(net::monotonic_time now, log_index base,
                                                const configuration& wanted) const {
    // Changes are made one at a time, so that the quorums of any two active configurations overlap (Ongaro, section
    // 4.1). A new leader must commit its no-op first: until then, a change by its predecessor, which it has never seen,
    // could still return and win.
    const bool is_settled = log_.committed() >= std::max(first_, log_.members_since());
    // A request holds a whole configuration, so one that is based on an older configuration would undo the last change.
    const bool is_outdated = base < log_.members_since();
    if (transfer_ || !is_settled || is_outdated || log_.members().is_joint() || log_.spans_recovery()) {
        return refusal::change_pending;
    }
    // The change is active at once, and only the new voters could commit its reversal. If too few of them answer, it
    // would stop the group.
    const bool has_new_quorum = wanted.has_quorum([&](const member_id& id) {
        const auto peer = std::ranges::find(peers_, id, &replica_progress::id);
        return peer == peers_.end() || is_responsive(*peer, now);
    });
    if (has_new_quorum) {
        return std::nullopt;
    }
    // A leader that has just begun or woken up has not had the time to hear them.
    return now - awake_since_ < options_.election_timeout ? refusal::change_pending : refusal::no_new_quorum;
}

void leadership::change(net::monotonic_time now, const member_id& from, const change_request& request) {
    wake(now);
    configuration wanted = configuration::decode(request.wanted);
    const configuration& present = log_.members();
    if (const std::optional<refusal> why = check_change(now, request.base, wanted)) {
        refuse(from, request.id, *why);
        return;
    }
    // Voters that do not exist would stop the group for good, so other members can only promote learners.
    const auto is_known = [&](const member& each) {
        return present.has(each.id);
    };
    if (from != out_.self() && (!present.has(from) || !std::ranges::all_of(wanted.voters, is_known))) {
        refuse(from, request.id, refusal::invalid_members);
        return;
    }
    // Members switch at different times, so the old and the new voters could each elect a leader. In between, the joint
    // configuration needs a majority of both (Ongaro, section 4.3).
    const bool has_same_voters =
        std::ranges::equal(wanted.voters, present.voters, {}, &member::id, &member::id);
    wanted.cluster_id = present.cluster_id;
    wanted.old_voters = has_same_voters ? std::vector<member>() : present.voters;
    append(wanted, now);
}

void leadership::advance_members(net::monotonic_time now) {
    const configuration& present = log_.members();
    if (log_.committed() < std::max(log_.members_since(), first_)) {
        return;
    }
    if (present.is_joint()) {
        configuration next = present;
        next.old_voters.clear();
        append(next, now);
        return;
    }
    // A voter with an empty log would raise the quorum without helping to reach it, and could stall commits until it
    // has caught up (Ongaro, section 4.2.1).
    const auto ready = std::ranges::find_if(present.learners, [&](const member& each) {
        const replica_progress* const peer = find(each.id);
        return each.is_joining && peer != nullptr && peer->state() == replication_state::replicating &&
               peer->matched() >= log_.members_since();
    });
    if (ready != present.learners.end() && !transfer_) {
        append(present.promoting(*ready), now);
    }
}

// --- Handing over.

const replica_progress* leadership::successor(net::monotonic_time now) const noexcept {
    const replica_progress* best = nullptr;
    for (const replica_progress& each : peers_) {
        if (log_.members().is_voter(each.id) && is_responsive(each, now) && !each.is_unfit &&
            (best == nullptr || each.matched() > best->matched())) {
            best = &each;
        }
    }
    return best;
}

void leadership::transfer(net::monotonic_time now, node_id node, election_cause cause) {
    wake(now);
    const member* const to = find_node(log_.members().voters, node);
    if (!transfer_ && to != nullptr && to->id != out_.self()) {
        transfer_ = handover{to->id, cause, net::later(now, 2 * options_.election_timeout)};
    }
}

void leadership::resign(net::monotonic_time now, election_cause cause) {
    if (is_quiet_) {
        wake(now); // choosing a successor needs recent replies, and a quiet group has none
    } else if (const replica_progress* const next = successor(now)) {
        transfer(now, next->id.node, cause);
    }
}

void leadership::check_own_fitness(net::monotonic_time now) {
    if (transfer_) {
        return;
    }
    if (unwritten_since_ != net::no_deadline && now - unwritten_since_ >= leader_disk_timeout) {
        // If all disks have stalled, another leader would be no better.
        const replica_progress* const next = successor(now);
        if (next != nullptr && next->matched() > log_.durable()) {
            transfer(now, next->id.node, election_cause::disk_stalled);
        }
        return;
    }
    if (now < preference_due_) {
        return;
    }
    const std::uint32_t own = log_.members().priority_of(out_.self());
    for (const replica_progress& each : peers_) {
        if (log_.members().priority_of(each.id) > own && is_responsive(each, now) && !each.is_unfit &&
            each.matched() >= log_.committed()) {
            transfer(now, each.id.node, election_cause::priority);
            // Proposals are refused during a transfer, so wait a long time before retrying a failed transfer.
            preference_due_ = net::later(now, 50 * options_.election_timeout);
        }
    }
}

void leadership::advance_transfer(net::monotonic_time now) {
    if (!transfer_) {
        return;
    }
    const replica_progress* const target = find(transfer_->to);
    if (target == nullptr || now >= transfer_->deadline) {
        transfer_.reset();
    } else if (!transfer_->has_asked && target->matched() == log_.last()) {
        transfer_->has_asked = true;
        // The target has the whole log, so no voter can refuse it as incomplete. The lease stays void even if the
        // transfer times out: the request may only be delayed, and the voters waive their promises for it.
        rounds_.give_up_lease();
        out_.send(transfer_->to, campaign_request{transfer_->cause});
    }
}

} // namespace phoenix::replication::raft
