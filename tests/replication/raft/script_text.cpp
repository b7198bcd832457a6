#include "script_text.hpp"

#include <span>
#include <utility>
#include <variant>

namespace phoenix::replication::raft::testing {

namespace {

struct body_text {
    std::string operator()(const append_request& body) const {
        return "append after " + describe_entry(body.previous, body.previous_term) + " entries " +
               number(body.entries.size()) + " commit " + number(body.committed.value) +
               (body.round != 0 ? " round " + number(body.round) : "") + (body.is_last ? " last" : "");
    }

    std::string operator()(const append_reply& body) const {
        return body.is_refused ? "refused after " + number(body.index.value) + " hint " +
                                     describe_entry(body.hint, body.hint_term)
                               : "accepted " + number(body.index.value) +
                                     (body.round != 0 ? " round " + number(body.round) : "");
    }

    std::string operator()(const vote_request& body) const {
        return std::string(body.is_pre_vote ? "pre-vote?" : "vote?") + " last " +
               describe_entry(body.last, body.last_term) + (body.is_transfer ? " transfer" : "");
    }

    std::string operator()(const vote_reply& body) const {
        return std::string(body.is_pre_vote ? "pre-vote " : "vote ") +
               (body.is_granted ? "granted" : "refused");
    }

    std::string operator()(const campaign_request& /*body*/) const { return "campaign"; }

    std::string operator()(const transfer_request& body) const { return "transfer to " + number(body.node); }

    std::string operator()(const change_request& body) const { return "change " + number(body.id); }

    std::string operator()(const proposal& body) const { return "proposal " + number(body.id); }

    std::string operator()(const proposal_refused& body) const {
        return "proposal " + number(body.id) + " refused: " + std::string(to_string(body.why));
    }

    std::string operator()(const read_request& body) const { return "read " + number(body.id); }

    std::string operator()(const read_reply& body) const {
        return "read " + number(body.id) + " at " + number(body.index.value);
    }
};

/// Returns the node's id, followed by one apostrophe for each time that its disk was replaced.
[[nodiscard]] std::string name_of(const member_id& id) {
    return number(id.node) + std::string(id ? id.disk - 1 : 0, '\'');
}

[[nodiscard]] std::string members_text(const configuration& from) {
    std::string text = "voters";
    for (const auto& [name, list] : {std::pair("", &from.voters), std::pair(" old", &from.old_voters),
                                     std::pair(" learners", &from.learners)}) {
        text += list->empty() ? "" : name;
        for (const member& each : *list) {
            text += " " + name_of(each.id) + (each.priority != 0 ? ":" + number(each.priority) : "");
        }
    }
    return text;
}

} // namespace

std::string describe_entry(log_index index, term in) {
    return number(index.value) + "/" + number(in.value);
}

std::string message_text(const message& from) {
    return number(from.from.node) + "->" + number(from.to.node) + " t" + number(from.term.value) + " " +
           std::visit(body_text(), from.body);
}

std::string role_text(const lab_member& of) {
    if (!of.core) {
        return name_of(of.id) + " down";
    }
    const member_id& leader = of.core->leader();
    return name_of(of.id) + " " + std::string(to_string(of.core->role())) + " t" +
           number(of.core->vote().term.value) + (leader && leader != of.id ? " of " + name_of(leader) : "");
}

std::string status_text(const lab_member& of) {
    if (!of.core) {
        return role_text(of);
    }
    const entry_log& log = of.core->log();
    std::string text = name_of(of.id) + " " + std::string(to_string(of.core->role())) + " t" +
                       number(of.core->vote().term.value) + " voted " + name_of(of.core->vote().voted_for) +
                       " leader " + name_of(of.core->leader()) + " log " +
                       describe_entry(log.last(), log.last_term()) + " durable " +
                       number(log.durable().value) + " commit " + number(log.committed().value) +
                       " applied " + number(of.applied.value) + " " + members_text(log.members());
    if (of.core->leading() != nullptr) {
        for (const replica_progress& each : of.core->leading()->peers()) {
            text += "\n  " + name_of(each.id) + " " + std::string(to_string(each.state())) + " matched " +
                    number(each.matched().value) + " next " + number(each.next().value);
        }
    }
    return text;
}

std::string disk_text(const lab_member& of) {
    const saved_state& disk = of.disk;
    const log_index last(disk.snapshot.index.value + disk.entries.size());
    return name_of(of.id) + " disk t" + number(disk.vote.term.value) + " voted " +
           name_of(disk.vote.voted_for) + " log " +
           describe_entry(last, disk.entries.empty() ? disk.snapshot.term : disk.entries.back().term);
}

std::string entry_text(const entry_log& log, log_index at) {
    const entry& found = log.at(at);
    const std::span<const std::byte> data = found.data.bytes();
    std::string text(reinterpret_cast<const char*>(data.data()), data.size());
    if (found.kind == entry_kind::no_op) {
        text = "(no-op: " + std::string(to_string(static_cast<election_cause>(data.front()))) + ")";
    } else if (found.kind == entry_kind::configuration) {
        text = "(" + members_text(log.members_at(at)) + ")";
    }
    return describe_entry(at, found.term) + " " + text;
}

} // namespace phoenix::replication::raft::testing
