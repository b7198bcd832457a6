#include "raft/group/bootstrap.hpp"

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/sleep.hpp>

#include "base/failure.hpp"
#include "raft/log/log_directory.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace phoenix::replication::raft {

namespace {

[[nodiscard]] std::vector<node_id> initial_members_of(const service_context& context) {
    std::vector<node_id> lowest = context.cluster.members();
    lowest.resize(std::min(lowest.size(), context.options.bootstrap_expect));
    return lowest;
}

} // namespace

configuration first_configuration(const hosted_group& group) {
    const service_context& context = group.context();
    configuration first;
    const std::vector<node_id> initial = initial_members_of(context);
    const auto is_absent = [&](node_id node) {
        return node != context.self.node && context.links.greeting_of(node) == nullptr;
    };
    if (!std::ranges::contains(initial, context.self.node) || std::ranges::any_of(initial, is_absent)) {
        return first;
    }
    const std::uint64_t voters = std::min(initial.size(), context.options.voters_max);
    first.cluster_id = crdt::bytes_hash(std::pair(group.id(), voters));
    for (const node_id node : initial) {
        const member_id id(node, node == context.self.node ? context.self.disk
                                                           : context.links.greeting_of(node)->disk);
        (first.voters.size() < voters ? first.voters : first.learners).push_back({id});
        first.cluster_id = crdt::bytes_hash(std::pair(first.cluster_id, id.disk)) | 1;
    }
    return first;
}

net::task<> bootstrap::run() {
    constexpr net::nanoseconds patience = std::chrono::seconds(2);
    std::string logged;
    net::monotonic_time began = context_.loop.now();
    while (group_.is_running() && !group_.has_data()) {
        if (const std::vector<node_id> initial = initial_members_of(context_);
            !std::ranges::contains(initial, context_.self.node) && group_.promised.cluster_id == 0) {
            group_.bootstrap_obstacle = initial.empty() ? context_.cluster.absent_members() : "";
            const net::nanoseconds pause = initial.empty() ? survey_interval : patience;
            co_await net::sleep_for(pause);
            began = context_.loop.now();
            continue;
        }
        const std::string obstacle = co_await advance();
        group_.bootstrap_obstacle = obstacle;
        if (obstacle.empty()) {
            continue;
        }
        if (holders_.empty() && context_.loop.now() - began > 3 * patience &&
            std::exchange(logged, obstacle) != obstacle) {
            context_.loop.log(net::log_level::warning, raft_component, "raft_bootstrap_delayed",
                              fmt::format("group {} cannot be bootstrapped yet: {}", group_.name(), obstacle),
                              {{"node", context_.self.node}, {"group", group_.name()}, {"reason", obstacle}});
        }
        const net::nanoseconds pause = holders_.empty() ? survey_interval : patience;
        co_await net::sleep_for(pause);
    }
    group_.bootstrap_obstacle.clear();
}

net::task<std::string> bootstrap::advance() {
    survey peers(group_);
    co_await peers.complete(&group_.bootstrap_obstacle);
    if (!group_.is_running() || group_.has_data()) {
        co_return std::string();
    }
    if (group_.claims > 0 || peers.find(&codec::raft_survey::is_bootstrapping) != 0) {
        co_return "an operator is bootstrapping the group";
    }
    for (const auto& [node, answer] : peers.answers()) {
        // A peer has started the promised group, so all initial members had made that promise. This node must start,
        // too: the group may need its vote to elect a first leader.
        if (group_.promised.has(context_.self) && answer.cluster_id == group_.promised.cluster_id) {
            co_return co_await start_group();
        }
        if (answer.has_group) {
            holders_.insert(node_id(node));
        } else {
            holders_.erase(node_id(node));
        }
    }
    const configuration first = first_configuration(group_);
    std::string obstacle = suspicion();
    if (obstacle.empty()) {
        obstacle = disagreement(peers, first);
    }
    if (!obstacle.empty()) {
        co_return obstacle;
    }
    if (group_.promised != first) {
        co_return co_await promise(first);
    }
    for (const auto& [node, answer] : peers.answers()) {
        if (find_node(first.all(), node_id(node)) != nullptr && answer.promised != first.cluster_id) {
            co_return fmt::format("node {} has not agreed yet. If this lasts, see its log", node);
        }
    }
    co_return co_await start_group();
}

std::string bootstrap::suspicion() const {
    if (!holders_.empty()) {
        return fmt::format("node {} has the group. If a majority of its voters is lost, recover it there",
                           *holders_.begin());
    }
    return context_.cluster.absent_members();
}

std::string bootstrap::disagreement(const survey& peers, const configuration& first) const {
    const auto& answers = peers.answers();
    for (const auto& [node, answer] : answers) {
        if (answer.initial_members != context_.options.bootstrap_expect &&
            (answer.initial_members != 0 ||
             std::ranges::contains(initial_members_of(context_), node_id(node)))) {
            return fmt::format("expected bootstrap_expect to be {} on all nodes, found {} on node {}",
                               context_.options.bootstrap_expect, answer.initial_members, node);
        }
        // Nodes with different member lists could choose initial members that have no node in common.
        if (answer.proposed != 0 && first.cluster_id != 0 &&
            find_node(first.all(), node_id(node)) == nullptr) {
            return fmt::format("node {} expects other initial members", node);
        }
    }
    if (first.cluster_id == 0) {
        return "this node is not among the initial members, or one of them does not take part in Raft groups "
               "yet";
    }
    for (const member& each : first.all()) {
        const auto answer = answers.find(each.id.node);
        if (each.id != context_.self &&
            (answer == answers.end() || answer->second.proposed != first.cluster_id)) {
            return fmt::format(
                "node {} is not linked to all initial members, has another maximum of voters, or has "
                "not opened the group",
                each.id.node);
        }
    }
    // The lost disks may have started the promised group and committed entries, all without this node.
    if (group_.promised.has_quorum([&](const member_id& id) { return !first.has(id); })) {
        return "most of the disks that began to bootstrap the group are gone, and may have committed "
               "commands. "
               "Bring them back, or empty this node's Raft directory to begin anew";
    }
    const auto is_damaged = [&](const member_id& id) {
        return id == context_.self ? context_.has_damaged_files : answers.at(id.node).has_damaged_files;
    };
    if (first.has_quorum(is_damaged)) {
        return "the group's data may be in the initial members' files damaged-*. To give it up, remove "
               "these files and start the nodes again";
    }
    return {};
}

net::task<std::string> bootstrap::promise(configuration first) {
    if (log_ != nullptr) {
        std::string failure =
            co_await failure_of(write_promise(context_.options.directory, group_.id(), first));
        if (!failure.empty()) {
            co_return failure;
        }
    }
    // Surveys report this value, so it is set only now. A promise that a crash could revoke would not prevent a second
    // group.
    group_.promised = std::move(first);
    co_return std::string();
}

net::task<std::string> bootstrap::start_group() {
    PHOENIX_ASSERT(!group_.has_data() && group_.promised.has(context_.self),
                   "a node starts only the group that it has promised, and overwrites no vote or entry",
                   group_.core().vote().term.value, group_.promised.cluster_id);
    if (std::optional<saved_group> saved = context_.saved(group_.name())) {
        net::task<> starting = snapshots_.start_from(*std::move(saved), group_.promised);
        co_return co_await failure_of(std::move(starting));
    }
    saved_state first;
    first.vote.term = term(1);
    first.entries.push_back({term(1), {}, entry_kind::configuration, group_.promised.encoded()});
    group_.start(group_.host(), std::move(first));
    if (log_ != nullptr) {
        log_->append_checkpoint(group_.id());
    }
    context_.loop.log(
        net::log_level::info, raft_component, "raft_bootstrapped",
        fmt::format("group {} was bootstrapped by {} members", group_.name(), group_.promised.all().size()),
        {{"node", context_.self.node}, {"group", group_.name()}});
    co_return std::string();
}

} // namespace phoenix::replication::raft
