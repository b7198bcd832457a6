#include "raft_safety.hpp"

#include <phoenix/crdt/bytes.hpp>

#include <algorithm>

namespace phoenix::simulation {

namespace raft = replication::raft;

namespace {

[[nodiscard]] std::string node_of(raft_safety::member which) {
    return "node " + std::to_string(which->self().node);
}

} // namespace

std::string raft_safety::check(std::span<const member> running) {
    bool has_changed = false;
    for (const member each : running) {
        const raft::entry_log& log = each->log();
        if (each->contradicted()) {
            return "a leader contradicts entry " + std::to_string(each->contradicted()->index.value) +
                   " of " + node_of(each);
        }
        // A sole voter leads before its term is durable, so it may reuse the term after a crash. Skip such a voter.
        if (each->leading() != nullptr && log.term_at(log.durable()) != each->vote().term &&
            log.members().has_quorum([&](const raft::member_id& id) { return id == each->self(); })) {
            continue;
        }
        const seen_member now{each->leading() != nullptr ? each->vote().term : term(), log.last(),
                              log.last_term(), log.committed()};
        const seen_member before = std::exchange(seen_[each->self()], now);
        if (before == now) {
            continue;
        }
        has_changed = true;
        std::string wrong =
            now.leads != term() ? check_election_safety(each) + check_progress(each, running) : "";
        wrong += check_log_matching(each, before);
        wrong += check_commits(each, before);
        if (!wrong.empty()) {
            return wrong;
        }
    }
    return has_changed ? check_leader_completeness(running) : "";
}

std::string raft_safety::check_election_safety(member leader) {
    const raft::member_id& first = leaders_.emplace(leader->vote().term, leader->self()).first->second;
    if (first == leader->self()) {
        return {};
    }
    return "election safety: " + node_of(leader) + " and node " + std::to_string(first.node) + " lead term " +
           std::to_string(leader->vote().term.value);
}

std::string raft_safety::check_progress(member leader, std::span<const member> running) {
    for (const raft::replica_progress& each : leader->leading()->peers()) {
        const auto counts = [&] {
            return node_of(leader) + " counts an answer that node " + std::to_string(each.id.node) +
                   " has not given in this term";
        };
        if (each.answered_round > leader->leading()->round()) {
            return counts() + ", to heartbeat " + std::to_string(each.answered_round);
        }
        const auto peer = std::ranges::find(running, each.id, &raft::consensus::self);
        if (peer != running.end() && each.matched() != log_index() &&
            (*peer)->vote().term < leader->vote().term) {
            return counts() + ", for entry " + std::to_string(each.matched().value);
        }
    }
    return {};
}

std::string raft_safety::check_log_matching(member of, const seen_member& before) {
    const raft::entry_log& log = of->log();
    const bool has_only_grown = log.term_at(before.last) == before.last_term;
    for (log_index at = std::max(log.base(), has_only_grown ? before.last : log_index()).next();
         at <= log.last(); at = at.next()) {
        const raft::entry& next = log.at(at);
        const std::uint64_t content = crdt::hash_bytes(next.data.bytes()) +
                                      static_cast<std::uint64_t>(next.kind) +
                                      1000 * log.term_at(at.previous())->value;
        if (entries_.emplace(std::pair(at, next.term), content).first->second != content) {
            return "log matching: the log of " + node_of(of) +
                   " differs from another one at or before entry " + std::to_string(at.value) +
                   ", which has the same term";
        }
    }
    return {};
}

std::string raft_safety::check_commits(member of, const seen_member& before) {
    const raft::entry_log& log = of->log();
    for (log_index at = std::max(log.base(), before.committed).next(); at <= log.committed();
         at = at.next()) {
        const term found = log.at(at).term;
        if (committed_.emplace(at, found).first->second != found) {
            return "state machine safety: " + node_of(of) + " has committed another entry " +
                   std::to_string(at.value);
        }
        if (at > highest_.index) {
            highest_ = {at, found, of->vote().term};
        }
    }
    return {};
}

/// Checks that the leader has all committed entries, and that no member could win an election without them.
std::string raft_safety::check_leader_completeness(std::span<const member> running) const {
    for (const member each : running) {
        const raft::entry_log& log = each->log();
        if (log.base() >= highest_.index || log.term_at(highest_.index) == highest_.of_entry) {
            continue;
        }
        const auto would_vote = [&](const raft::member_id& id) {
            const auto voter = std::ranges::find(running, id, &raft::consensus::self);
            return voter != running.end() && (*voter)->log().is_covered_by(log.last(), log.last_term());
        };
        const bool leads = each->leading() != nullptr && each->vote().term > highest_.of_commit;
        if (leads || (log.members().is_voter(each->self()) && log.members().has_quorum(would_vote))) {
            return "leader completeness: " + node_of(each) + (leads ? " leads" : " can be elected") +
                   " without the committed entry " + std::to_string(highest_.index.value);
        }
    }
    return {};
}

} // namespace phoenix::simulation
