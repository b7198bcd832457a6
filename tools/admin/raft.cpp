// phoenix-admin raft: shows, changes and recovers the Raft groups of a cluster.
#include "access.hpp"
#include "daemon/number_options.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <exception>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace admin {

namespace {

using member = detail::raft_report::member;
using raft_verb = detail::raft_command::verb;

struct raft_arguments {
    explicit raft_arguments(CLI::App& command) : access(command) {}

    node_access access;
    std::vector<std::string> addresses;
    std::string group;
    std::uint64_t node = 0;
    std::uint64_t number = 0;
    bool is_learner = false;
};

/// The reason why a recovery is not made.
struct refusal : std::runtime_error {
    using runtime_error::runtime_error;
};

std::string nodes_of(const std::vector<member>& all) {
    std::string text;
    for (const member& each : all) {
        text += fmt::format("{}{}", text.empty() ? "" : ",", each.first);
    }
    return text.empty() ? "-" : text;
}

/// A peer that has answered.
struct peer : detail::raft_report {
    /// A copied directory has another id, so its node is listed only without the disk.
    [[nodiscard]] bool is_listed(bool with_disk) const {
        const auto is_self = [&](const member& each) {
            return with_disk ? each == self : each.first == self.first;
        };
        return std::ranges::any_of(voters, is_self) || std::ranges::any_of(old_voters, is_self) ||
               std::ranges::any_of(learners, is_self);
    }

    [[nodiscard]] std::string name() const { return fmt::format("node {} at {}", self.first, address); }

    std::string address;
};

/// The answers about one group.
struct answers : std::vector<peer> {
    [[nodiscard]] bool has(const member& wanted) const {
        return std::ranges::any_of(*this, [&](const peer& each) { return each.self == wanted; });
    }

    [[nodiscard]] std::vector<member> answering(std::vector<member> voters) const {
        std::erase_if(voters, [this](const member& each) { return !has(each); });
        return voters;
    }

    /// True if a majority of these voters has answered, or if the list is empty.
    [[nodiscard]] bool has_majority(const std::vector<member>& voters) const {
        return voters.empty() || 2 * answering(voters).size() > voters.size();
    }
};

struct survey {
    explicit survey(raft_arguments& options) {
        // A mistake in the flags must not look like a peer that does not answer.
        (void)options.access.loop();
        for (const std::string& each : options.addresses) {
            try {
                std::string output;
                const detail::admin_reply reply = options.access.ask(
                    each, detail::raft_command{raft_verb::status, options.group}, collect_into(output));
                if (reply.outcome != replication::outcome::ok) {
                    throw std::runtime_error(each + ": " + reply.reason);
                }
                for (const detail::raft_report& report : detail::decode_raft_reports(output)) {
                    groups[report.group].push_back({report, each});
                }
            } catch (const unreachable& e) {
                lost.push_back("no answer from " + std::string(e.what()));
            } catch (const std::exception& e) {
                unclear.emplace_back(e.what());
            }
        }
    }

    std::map<std::string, answers> groups;
    /// One message for each address at which nothing accepts connections.
    std::vector<std::string> lost;
    /// One message for each other address that has not returned a status. A peer may be running there.
    std::vector<std::string> unclear;
};

void print_table(const answers& peers) {
    std::vector<std::vector<std::string>> rows{
        {"address", "node", "role", "leader", "term", "last term", "last entry", "voters", "learners"}};
    for (const peer& each : peers) {
        const std::string_view role = !each.is_running       ? "starting"
                                      : each.is_listed(true) ? to_string(each.role)
                                                             : "no member";
        rows.push_back({each.address, fmt::format("{}", each.self.first), std::string(role),
                        each.leader == 0 ? "-" : fmt::format("{}", each.leader), std::to_string(each.term),
                        std::to_string(each.last.first), std::to_string(each.last.second),
                        nodes_of(each.voters), nodes_of(each.learners)});
    }
    std::cout << "group " << printable(peers.front().group) << '\n';
    for (const std::vector<std::string>& row : rows) {
        for (std::size_t column = 0; column + 1 < row.size(); ++column) {
            std::size_t width = 0;
            for (const std::vector<std::string>& each : rows) {
                width = std::max(width, each[column].size());
            }
            std::cout << row[column] << std::string(width + 2 - row[column].size(), ' ');
        }
        std::cout << row.back() << '\n';
    }
}

[[nodiscard]] std::vector<std::string> problems_of(const answers& peers) {
    std::vector<std::string> problems;
    for (const peer& each : peers) {
        if (!each.alarm.empty()) {
            problems.push_back(each.name() + " raises an alarm: " + each.alarm);
        }
        if (!each.failure.empty()) {
            problems.push_back(each.name() + " has failed: " + each.failure);
        } else if (!each.is_running) {
            problems.push_back(each.name() + " is starting, or its Raft service has stopped: see its log");
        } else if (!each.is_listed(true)) {
            problems.push_back(
                each.name() +
                (each.is_listed(false)
                     ? " has a copied data directory, and cannot vote until a leader admits it"
                     : " is not a member of the group; with --bootstrap-expect, its log has the reason"));
        } else if (each.leader == 0) {
            problems.push_back(each.name() + " knows no leader");
        }
    }
    // The most recent log has the present list of voters.
    const std::vector<member>& voters = std::ranges::max_element(peers, {}, &peer::last)->voters;
    std::vector<member> missing = voters;
    std::erase_if(missing, [&](const member& each) { return peers.has(each); });
    if (!missing.empty()) {
        problems.push_back(fmt::format(
            "only {} of {} voters have answered, and {} are needed. Down, or not among the addresses: {}",
            voters.size() - missing.size(), voters.size(), voters.size() / 2 + 1, nodes_of(missing)));
    }
    return problems;
}

/// Returns false if there is no line.
bool print_lines(const std::vector<std::string>& lines) {
    for (const std::string& each : lines) {
        std::cout << printable(each) << '\n';
    }
    return !lines.empty();
}

exit_code show_status(const survey& found) {
    bool has_problem = false;
    for (const auto& [name, peers] : found.groups) {
        print_table(peers);
        has_problem |= print_lines(problems_of(peers));
    }
    has_problem |= print_lines(found.lost);
    has_problem |= print_lines(found.unclear);
    return has_problem ? found_problem : succeeded;
}

/// Returns the peer with the most recent log. Throws `refusal` unless a recovery is both needed and possible.
const peer& choose_survivor(const answers& peers) {
    const peer* best = nullptr;
    for (const peer& each : peers) {
        if (!each.is_running) {
            throw refusal(each.name() + " is still starting, and may have the most recent log: try again");
        }
        if (each.is_listed(false) && (best == nullptr || each.last > best->last)) {
            best = &each;
        }
    }
    if (best == nullptr) {
        throw refusal(
            "no peer that answers has data for the group. Create a new one, and use --restore if there "
            "is a backup");
    }
    // A leader that cannot apply an entry hands over if it can. It refuses the recovery unless the others have failed.
    const auto stuck = std::ranges::find_if(peers, [](const peer& each) {
        return each.is_running && each.role == replication::raft::role::leader && !each.failure.empty();
    });
    if (stuck != peers.end() && stuck->last == best->last) {
        best = &*stuck;
    } else if (peers.has_majority(best->voters) && peers.has_majority(best->old_voters)) {
        throw refusal(
            "a majority of the voters answers (nodes " + nodes_of(peers.answering(best->voters)) + " of " +
            nodes_of(best->voters) +
            "), so the group needs no recovery. If it has no leader, check the links between the peers");
    }
    for (const peer& each : peers) {
        if (each.is_listed(false) && each.cluster_id != best->cluster_id) {
            throw refusal(each.name() + " and " + best->name() +
                          " belong to different groups: list the peers of only one");
        }
    }
    return *best;
}

exit_code recover(raft_arguments& options) {
    const survey found(options);
    if (!found.unclear.empty()) {
        throw refusal(found.unclear.front() +
                      "\nA peer may be running there, so nothing was recovered. Correct the address or the "
                      "options, or stop that peer. Omit an address only if its peer is lost for good");
    }
    if (found.groups.size() > 1) {
        throw refusal("the peers have several groups: choose one with --group");
    }
    const answers peers = found.groups.empty() ? answers() : found.groups.begin()->second;
    if (!peers.empty()) {
        print_table(peers);
    }
    print_lines(found.lost);
    const peer& best = choose_survivor(peers);
    return report(
        options.access.ask(best.address, detail::raft_command{raft_verb::recover, best.group}),
        fmt::format("\nRecovered: {} is now the only member, with the log up to entry {}.\n"
                    "Next, for each of the other peers, including lost ones that come back:\n"
                    "  1. Stop it, and remove `raft` and `raft.used` from its --data directory.\n"
                    "  2. Start it. Unless it joins by itself, run `phoenix-admin raft add ID {}`.\n"
                    "Never start lost peers with their old directories: they could form a second group.",
                    best.name(), best.last.second, best.address));
}

exit_code manage_group(const std::string& name, raft_arguments& options) {
    // A typo must not be mistaken for a lost peer.
    std::ranges::for_each(options.addresses, expect_address);
    if (name == "status") {
        return show_status(survey(options));
    }
    if (name == "recover") {
        return recover(options);
    }
    const std::map<std::string, std::pair<raft_verb, std::string>> changes{
        {"bootstrap", {raft_verb::bootstrap, "The group exists, with this node as its only member."}},
        {"add", {raft_verb::add, fmt::format("Node {} is a member.", options.node)}},
        {"remove", {raft_verb::remove, fmt::format("Node {} is no member any more.", options.node)}},
        {"transfer", {raft_verb::transfer, fmt::format("Node {} leads the group.", options.node)}},
        {"raise", {raft_verb::raise, fmt::format("All new fencing numbers exceed {}", options.number)}}};
    using replication::raft::member_kind;
    const detail::raft_command command{changes.at(name).first, options.group, phoenix::node_id(options.node),
                                       options.is_learner ? member_kind::learner : member_kind::voter,
                                       options.number};
    return report(options.access.ask(options.addresses.front(), command), changes.at(name).second);
}

void add_change_commands(CLI::App& command, raft_arguments& options) {
    const auto add_change = [&](const char* name, const char* help) {
        return command.add_subcommand(name, help)->fallthrough();
    };
    CLI::App* const bootstrap =
        add_change("bootstrap", "Create the group. Not needed with --bootstrap-expect");
    CLI::App* const add = add_change("add", "Add a node to the group, or change its kind or priority");
    CLI::App* const remove = add_change("remove", "Remove a node from the group");
    CLI::App* const transfer = add_change("transfer", "Make a voter the leader");
    for (CLI::App* const each : {add, remove, transfer}) {
        detail::bind_number(*each, "ID", options.node, "The id of that node", detail::whole_number{1})
            ->required();
    }
    add->add_flag("--learner", options.is_learner, "The node gets the state, but no vote");
    detail::bind_number(*add, "--priority", options.number,
                        "Voters with the highest priority are preferred as leaders",
                        detail::whole_number{0, UINT32_MAX});
    CLI::App* const raise = add_change(
        "raise", "Let all new fencing numbers exceed NUMBER, as after a wrong clock. It never lowers them");
    // Revisions never fall, so a number near an overflow could not be taken back. JavaScript counts exactly up to 2^53,
    // and half of that range stays free.
    detail::bind_number(*raise, "NUMBER", options.number, "At most 2^52", detail::whole_number{0, 1ULL << 52})
        ->required();
    for (CLI::App* const each : {bootstrap, add, remove, transfer, raise}) {
        each->add_option_function<std::string>(
                "ADDRESS", [&options](const std::string& address) { options.addresses = {address}; },
                address_help)
            ->required();
    }
}

} // namespace

action define_raft(CLI::App& command) {
    command.description("Show, change or recover the Raft groups");
    command.footer(
        "Exit status: 0 on success; 1 if the request was refused or `status` found a problem; 2 on other "
        "errors.");
    const auto options = std::make_shared<raft_arguments>(command);
    command.add_option("--group", options->group,
                       "The name of the group; needed for a change if there are several");
    for (CLI::App* const each :
         {command.add_subcommand("status", "Show the role and the log of each peer"),
          command.add_subcommand("recover",
                                 "Let the best survivor continue alone if a majority is lost for good.\n"
                                 "Writes that only the lost peers had are gone.\n"
                                 "If no peer can apply an entry, their leader continues without it")}) {
        each->fallthrough()
            ->add_option("ADDRESS", options->addresses, "The --listen addresses of all peers")
            ->required();
    }
    add_change_commands(command, *options);
    command.require_subcommand(1);
    return [options, &command] {
        try {
            return manage_group(command.get_subcommands().front()->get_name(), *options);
        } catch (const refusal& error) {
            std::cerr << "phoenix-admin raft: " << printable_lines(error.what()) << '\n';
            return found_problem;
        }
    };
}

} // namespace admin
