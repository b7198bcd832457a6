#include <phoenix/replication/raft/group/detail/bootstrap.hpp>

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/raft/log/log_directory.hpp>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

namespace phoenix::replication::raft {

std::string absent_founders(const service_context& with) {
    for (std::uint64_t node = 1; node <= with.options.bootstrap_expect; ++node) {
        if (node != with.self.node && with.links.greeting_of(node) == nullptr) {
            return "expected links to the nodes 1 to " + std::to_string(with.options.bootstrap_expect) +
                   ", found none to node " + std::to_string(node) +
                   ". Start it, and add it to this node's peers";
        }
    }
    return {};
}

configuration first_configuration(const hosted_group& group) {
    const service_context& with = group.context();
    configuration first;
    if (!with.options.is_founder(with.self.node) || !absent_founders(with).empty()) {
        return first;
    }
    const std::uint64_t voters = std::min(with.options.bootstrap_expect, with.options.voters_max);
    first.founding = crdt::bytes_hash(std::pair(group.id(), voters));
    for (std::uint64_t node = 1; node <= with.options.bootstrap_expect; ++node) {
        const member_id id(node,
                           node == with.self.node ? with.self.disk : with.links.greeting_of(node)->disk);
        (node <= voters ? first.voters : first.learners).push_back({id});
        first.founding = crdt::bytes_hash(std::pair(first.founding, id.disk)) | 1;
    }
    return first;
}

net::task<> bootstrap::run() {
    constexpr net::nanoseconds patience = std::chrono::seconds(2);
    std::string logged;
    while (group_.is_running() && !group_.has_data()) {
        const std::string obstacle = co_await advance();
        group_.bootstrap_obstacle = obstacle;
        if (obstacle.empty()) {
            continue;
        }
        if (holders_.empty() && group_.uptime() - patience > with_.options.bootstrap_delay &&
            std::exchange(logged, obstacle) != obstacle) {
            with_.loop.log(net::log_level::warning, raft_component, "raft_bootstrap_delayed",
                           "group " + group_.name() + " cannot be founded yet: " + obstacle,
                           {{"node", with_.self.node}, {"group", group_.name()}, {"reason", obstacle}});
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
    if (group_.claims > 0 || peers.find(&codec::raft_survey::is_founding) != 0) {
        co_return "an operator is founding the group";
    }
    for (const auto& [node, answer] : peers.answers()) {
        if (group_.promised.has(with_.self) && answer.founding == group_.promised.founding) {
            start_group();
            co_return std::string();
        }
        if (answer.has_group) {
            holders_.insert(node);
        } else {
            holders_.erase(node);
        }
    }
    const configuration first = first_configuration(group_);
    if (first.founding == 0) {
        unlinked_at_ = group_.uptime();
    }
    std::string obstacle = suspicion(peers);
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
        if (with_.options.is_founder(node) && answer.promised != first.founding) {
            co_return "node " + std::to_string(node) + " has not agreed yet. If this lasts, see its log";
        }
    }
    start_group();
    co_return std::string();
}

std::string bootstrap::suspicion(const survey& peers) const {
    if (!holders_.empty()) {
        return "node " + std::to_string(*holders_.begin()) +
               " has the group. If a majority of its voters is lost, recover it there";
    }
    // A single founder has no witness of an earlier founding, so it needs the same evidence as group::found().
    const bool is_single = with_.options.bootstrap_expect == 1;
    std::string absent = is_single ? with_.cluster.absent_peers() : absent_founders(with_);
    if (absent.empty() && (is_single || with_.cluster.is_agreed())) {
        absent = with_.cluster.absent_members();
    }
    const bool has_begun = group_.promised.founding != 0 || peers.find(&codec::raft_survey::promised) != 0;
    if (absent.empty() && !has_begun && group_.uptime() - unlinked_at_ < with_.options.bootstrap_delay) {
        return "the founders have just linked, and give the members of an existing group time to dial them";
    }
    return absent;
}

std::string bootstrap::disagreement(const survey& peers, const configuration& first) const {
    const auto& answers = peers.answers();
    for (const auto& [node, answer] : answers) {
        if (answer.founders != with_.options.bootstrap_expect &&
            (answer.founders != 0 || with_.options.is_founder(node))) {
            return "expected bootstrap_expect to be " + std::to_string(with_.options.bootstrap_expect) +
                   " on all nodes, found " + std::to_string(answer.founders) + " on node " +
                   std::to_string(node);
        }
    }
    for (const member& each : first.all()) {
        const auto answer = answers.find(each.id.node);
        if (each.id != with_.self && (answer == answers.end() || answer->second.proposed != first.founding)) {
            return "node " + std::to_string(each.id.node) +
                   " is not linked to all founders, has another maximum of voters, or has not opened the "
                   "group";
        }
    }
    if (group_.promised.has_quorum([&](const member_id& id) { return !first.has(id); })) {
        return "most of the disks that began to found the group are gone, and may have committed commands. "
               "Bring them back, or empty this node's Raft directory to begin anew";
    }
    const auto is_damaged = [&](const member_id& id) {
        return id == with_.self ? with_.has_damaged_files : answers.at(id.node).has_damaged_files;
    };
    if (first.has_quorum(is_damaged)) {
        return "the group's data may be in the founders' files damaged-*. Restore a backup, or remove these "
               "files and start the nodes again";
    }
    return {};
}

net::task<std::string> bootstrap::promise(configuration first) {
    try {
        if (log_ != nullptr) {
            co_await write_promise(with_.options.directory, group_.id(), first);
        }
    } catch (const std::system_error& e) {
        if (net::is_canceled(e.code())) {
            throw;
        }
        co_return std::string(e.what());
    }
    group_.promised = std::move(first);
    co_return std::string();
}

void bootstrap::start_group() {
    saved_state first;
    first.vote.term = term(1);
    first.entries.push_back({term(1), {}, entry_kind::configuration, group_.promised.encoded()});
    group_.start(group_.host(), std::move(first));
    if (log_ != nullptr) {
        log_->append_checkpoint(group_.id());
    }
    with_.loop.log(net::log_level::info, raft_component, "raft_bootstrapped",
                   "group " + group_.name() + " was founded by the nodes 1 to " +
                       std::to_string(group_.promised.all().size()),
                   {{"node", with_.self.node}, {"group", group_.name()}});
}

} // namespace phoenix::replication::raft
