// The part of the class `leadership` that changes the members of the group, and hands over to another leader.
#include <phoenix/replication/raft/core/leadership.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication::raft {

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
    }
}

void leadership::drop_former_peers(net::monotonic_time now) {
    // A member that has removed itself waits for the commit. So it is kept until then, even if it is slow.
    if (log_.committed() < log_.members_since()) {
        return;
    }
    for (replica_progress& each : peers_) {
        const net::monotonic_time limit = net::later(now, 4 * options_.election_timeout);
        each.kept_until = log_.members().has(each.id) ? net::no_deadline : std::min(each.kept_until, limit);
    }
    std::erase_if(peers_, [&](const replica_progress& each) {
        const bool is_told = each.state() == replication_state::replicating &&
                             each.next() > log_.members_since() && each.told_commit >= log_.members_since();
        return !log_.members().has(each.id) && (is_told || each.kept_until <= now || is_silent(each, now) ||
                                                each.state() == replication_state::unreliable);
    });
}

bool leadership::is_responsive(const replica_progress& peer, net::monotonic_time now) const noexcept {
    return peer.state() == replication_state::replicating &&
           peer.has_answered_within(options_.election_timeout, now);
}

void leadership::append(const configuration& members, net::monotonic_time now) {
    append(entry_kind::configuration, members.encoded(), now);
    add_peers(log_.last());
}

std::optional<refusal> leadership::check_change(net::monotonic_time now, log_index base,
                                                const configuration& wanted) const {
    // A leader that has not committed an entry of its term may be unaware of a change by its predecessor.
    const bool is_settled = log_.committed() >= std::max(first_, log_.members_since());
    if (transfer_ || !is_settled || base < log_.members_since() || log_.members().is_joint() ||
        log_.spans_recovery()) {
        return refusal::change_pending;
    }
    const bool has_new_quorum = wanted.has_quorum([&](const member_id& id) {
        const auto peer = std::ranges::find(peers_, id, &replica_progress::id);
        return peer == peers_.end() || is_responsive(*peer, now);
    });
    if (has_new_quorum) {
        return std::nullopt;
    }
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

void leadership::transfer(net::monotonic_time now, std::uint64_t node, election_cause cause) {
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
    if (unwritten_since_ != net::no_deadline && now - unwritten_since_ >= options_.disk_timeout) {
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
        rounds_.give_up_lease();
        out_.send(transfer_->to, campaign_request{transfer_->cause});
    }
}

} // namespace phoenix::replication::raft
