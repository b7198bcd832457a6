#include "raft/group/group_history.hpp"

#include "raft/consensus/term_opening.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

namespace phoenix::replication::raft {

namespace {

[[nodiscard]] std::string node_name(const member& of) {
    return fmt::format("node {}", of.id.node);
}

[[nodiscard]] std::vector<std::string> describe_change(const configuration& before,
                                                       const configuration& after) {
    const auto lists = [](const std::vector<member>& list, const member& wanted) {
        return std::ranges::contains(list, wanted.id, &member::id);
    };
    const auto has_node = [](const configuration& in, const member& of) {
        return find_node(in.voters, of.id.node) != nullptr || find_node(in.learners, of.id.node) != nullptr;
    };
    std::vector<std::string> texts;
    for (const member& each : after.learners) {
        if (!before.has(each.id) && has_node(before, each)) {
            texts.push_back(node_name(each) + " has a new data directory, and joins again as a new member");
        } else if (!lists(before.learners, each)) {
            texts.push_back(node_name(each) + " is a learner");
        }
    }
    for (const member& each : after.voters) {
        if (!before.voters.empty() && !lists(before.voters, each)) {
            texts.push_back(node_name(each) + " is a voter");
        }
    }
    for (const member& each : before.all()) {
        if (has_node(before, each) && !has_node(after, each)) {
            texts.push_back(node_name(each) + " was removed");
        }
    }
    return texts;
}

} // namespace

std::span<const group_event> group_history::add(const entry_log& log, log_index index) {
    constexpr std::size_t events_kept = 20;
    const entry& next = log.at(index);
    std::vector<group_event> added;
    if (next.kind == entry_kind::no_op) {
        const term_opening opening = term_opening::decode(next.data.bytes());
        const election_cause cause = opening.cause;
        const node_id leader = opening.leader;
        added.push_back(
            {index, next.term, cause,
             fmt::format("node {} leads term {}, because {}", leader, next.term.value, to_string(cause)),
             leader});
    } else if (next.kind == entry_kind::configuration) {
        for (std::string& each : describe_change(log.members_at(index.previous()), log.members_at(index))) {
            added.push_back({index, next.term, std::nullopt, std::move(each)});
        }
    }
    events_.insert(events_.end(), added.begin(), added.end());
    const std::size_t kept = std::min(events_.size(), std::max(events_kept, added.size()));
    events_.erase(events_.begin(), events_.end() - static_cast<std::ptrdiff_t>(kept));
    return std::span(events_).last(added.size());
}

} // namespace phoenix::replication::raft
