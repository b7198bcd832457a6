// phoenix-admin raft: shows and recovers the Raft group of phoenix-peer, through PHOENIX.RAFT.
#include <phoenix/net/loop.hpp>

#include "commands.hpp"
#include <resp/client/client.hpp>
#include <resp/client/login_flags.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <iostream>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace admin {

namespace {

using namespace resp_client;
using namespace std::chrono_literals;
namespace net = phoenix::net;

struct raft_arguments {
    login_options login;
    std::vector<std::string> addresses;
    /// The argument of `raise`. The peer checks it.
    std::string floor;
};

constexpr std::chrono::seconds status_timeout = 3s;

/// A group member: the id of a node, and the id of its data directory (`disk`). A copied directory gets another id.
struct member {
    std::string node;
    std::string disk;

    friend bool operator==(const member&, const member&) = default;
};

/// Parses a list of strings such as "node=1 disk=345 priority=0".
std::vector<member> members_of(const reply& list) {
    std::vector<member> all;
    for (const reply& each : list.elements) {
        const auto value_of = [&](const std::string& name) {
            const std::size_t begin = each.text.find(name) + name.size();
            return each.text.substr(begin, each.text.find(' ', begin) - begin);
        };
        all.push_back({value_of("node="), value_of("disk=")});
    }
    return all;
}

std::string nodes_of(const std::vector<member>& all) {
    std::string text;
    for (const member& each : all) {
        text += (text.empty() ? "" : ",") + each.node;
    }
    return text.empty() ? "-" : text;
}

/// A peer that has answered.
struct peer {
    peer(std::string its_address, const reply& status)
        : address(std::move(its_address)), id{status["node"].text, status["disk"].text},
          role(status["role"].text), failure(status["failure"].text), alarm(status["alarm"].text),
          leader(status["leader"].text), term(status["term"].text), cluster_id(status["cluster_id"].text),
          last(std::stoull(status["last_term"].text), std::stoull(status["last_entry"].text)),
          voters(members_of(status["voters"])), old_voters(members_of(status["old_voters"])),
          learners(members_of(status["learners"])) {}

    [[nodiscard]] bool is_listed(bool with_disk) const {
        const auto is_self = [&](const member& each) {
            return with_disk ? each == id : each.node == id.node;
        };
        return std::ranges::any_of(voters, is_self) || std::ranges::any_of(old_voters, is_self) ||
               std::ranges::any_of(learners, is_self);
    }

    [[nodiscard]] std::string name() const { return "node " + id.node + " at " + address; }

    std::string address;
    member id;
    std::string role;
    std::string failure;
    std::string alarm;
    std::string leader;
    std::string term;
    /// The id of the group. A recovery (`phoenix-admin raft recover`) changes it.
    std::string cluster_id;
    /// The term and the index of the last entry. The peer with the highest pair has the most recent log.
    std::pair<std::uint64_t, std::uint64_t> last;
    std::vector<member> voters;
    std::vector<member> old_voters;
    std::vector<member> learners;
};

struct survey {
    survey(const connector& login, std::span<const std::string> addresses) {
        for (const std::string& each : addresses) {
            try {
                peers.emplace_back(each, login.ask(each, {"PHOENIX.RAFT", "STATUS"}, status_timeout));
            } catch (const unreachable& e) {
                lost.push_back("no answer from " + std::string(e.what()));
            } catch (const std::exception& e) {
                const std::string why = e.what();
                unclear.push_back(why.starts_with(each) ? why : each + ": " + why);
            }
        }
    }

    [[nodiscard]] bool has(const member& wanted) const {
        return std::ranges::any_of(peers, [&](const peer& each) { return each.id == wanted; });
    }

    [[nodiscard]] std::vector<member> answering(std::vector<member> voters) const {
        std::erase_if(voters, [this](const member& each) { return !has(each); });
        return voters;
    }

    /// True if a majority of these voters has answered, or if the list is empty.
    [[nodiscard]] bool has_majority(const std::vector<member>& voters) const {
        return voters.empty() || 2 * answering(voters).size() > voters.size();
    }

    std::vector<peer> peers;
    /// One message for each address at which nothing accepts connections.
    std::vector<std::string> lost;
    /// One message for each other address that has not returned a status. A peer may be running there.
    std::vector<std::string> unclear;
};

void print_table(const std::vector<peer>& peers) {
    std::vector<std::vector<std::string>> rows{
        {"address", "node", "role", "leader", "term", "last term", "last entry", "voters", "learners"}};
    for (const peer& each : peers) {
        const bool has_role = each.is_listed(true) || each.role == "starting";
        rows.push_back({each.address, each.id.node, has_role ? each.role : "no member",
                        each.leader == "0" ? "-" : each.leader, each.term, std::to_string(each.last.first),
                        std::to_string(each.last.second), nodes_of(each.voters), nodes_of(each.learners)});
    }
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

/// Warns of the voters that have not answered. The most recent log has the present list of them.
void add_missing_voters(const survey& found, std::vector<std::string>& problems) {
    const auto latest = std::ranges::max_element(found.peers, {}, &peer::last);
    if (latest == found.peers.end()) {
        return;
    }
    std::vector<member> missing = latest->voters;
    std::erase_if(missing, [&](const member& each) { return found.has(each); });
    if (!missing.empty()) {
        problems.push_back("only " + std::to_string(latest->voters.size() - missing.size()) + " of " +
                           std::to_string(latest->voters.size()) + " voters have answered, and " +
                           std::to_string(latest->voters.size() / 2 + 1) +
                           " are needed. Down, or not among the addresses: " + nodes_of(missing));
    }
}

exit_code show_status(const survey& found) {
    print_table(found.peers);
    std::vector<std::string> problems = found.lost;
    problems.insert(problems.end(), found.unclear.begin(), found.unclear.end());
    for (const peer& each : found.peers) {
        if (!each.alarm.empty()) {
            problems.push_back(each.name() + " raises an alarm: " + each.alarm);
        }
        if (!each.failure.empty()) {
            problems.push_back(each.name() + " has failed: " + each.failure);
        } else if (each.role == "starting") {
            problems.push_back(each.name() + " is starting, or its Raft service has stopped: see its log");
        } else if (!each.is_listed(true)) {
            problems.push_back(
                each.name() +
                (each.is_listed(false)
                     ? " has a copied data directory, and cannot vote until a leader admits it"
                     : " is not a member of the group; with --bootstrap-expect, PHOENIX.RAFT BARRIER "
                       "there gives the reason"));
        } else if (each.leader == "0") {
            problems.push_back(each.name() + " knows no leader");
        }
    }
    add_missing_voters(found, problems);
    for (const std::string& each : problems) {
        std::cout << each << '\n';
    }
    return problems.empty() ? succeeded : found_problem;
}

/// Returns the peer with the most recent log. Throws `refusal` unless a recovery is both needed and possible.
const peer& choose_survivor(const survey& found) {
    const peer* best = nullptr;
    for (const peer& each : found.peers) {
        if (each.role == "starting") {
            throw refusal(each.name() + " is still starting, and may have the most recent log: try again");
        }
        if (each.is_listed(false) && (best == nullptr || each.last > best->last)) {
            best = &each;
        }
    }
    if (best == nullptr) {
        throw refusal("no peer that answers has data for the group. Create a new one, and use "
                      "`phoenix-peer --restore` if there is a backup");
    }
    // A leader that cannot apply an entry hands over if it can. It refuses the recovery unless the others have failed.
    const auto stuck = std::ranges::find_if(
        found.peers, [](const peer& each) { return each.role == "leader" && !each.failure.empty(); });
    if (stuck != found.peers.end() && stuck->last == best->last) {
        best = &*stuck;
    } else if (found.has_majority(best->voters) && found.has_majority(best->old_voters)) {
        throw refusal(
            "a majority of the voters answers (nodes " + nodes_of(found.answering(best->voters)) + " of " +
            nodes_of(best->voters) +
            "), so the group needs no recovery. If it has no leader, check the links between the peers");
    }
    for (const peer& each : found.peers) {
        if (each.is_listed(false) && each.cluster_id != best->cluster_id) {
            throw refusal(each.name() + " and " + best->name() +
                          " belong to different groups: list the peers of only one");
        }
    }
    return *best;
}

void recover(const connector& login, const survey& found) {
    if (!found.unclear.empty()) {
        throw refusal(found.unclear.front() +
                      "\nA peer may be running there, so nothing was recovered. Correct the address or the "
                      "options, or stop that peer. Omit an address only if its peer is lost for good");
    }
    print_table(found.peers);
    for (const std::string& each : found.lost) {
        std::cout << each << '\n';
    }
    const peer& best = choose_survivor(found);
    login.ask(best.address, {"PHOENIX.RAFT", "RECOVER"}, status_timeout);
    // Wait for the recovery: a linearizable read succeeds only after the peer has committed an entry as the new leader.
    login.ask(best.address, {"PHOENIX.RAFT", "BARRIER"}, 10s);
    std::cout << "\nRecovered: " << best.name() << " is now the only member, with the log up to entry "
              << best.last.second << ".\n"
              << "Next, for each of the other peers, including lost ones that come back:\n"
              << "  1. Stop it, and remove the directory `raft` from its --data directory.\n"
              << "  2. Start it, and send PHOENIX.RAFT ADD with its id to " << best.address << ".\n"
              << "Fencing numbers of lost writes can occur again: use `phoenix-admin raft raise`.\n"
              << "Never start lost peers with their old directories: they could form a second group.\n";
}

/// Throws unless all words are addresses, so that a typo is not mistaken for a lost peer. The error quotes no word.
void expect_addresses(std::span<const std::string> words) {
    const auto other = std::ranges::find_if_not(words, is_address);
    if (other != words.end()) {
        throw std::runtime_error("address " + std::to_string(other - words.begin() + 1) +
                                 ": expected HOST:PORT, [IPV6]:PORT or unix:PATH");
    }
}

exit_code manage_group(const std::string& verb, const raft_arguments& options) {
    net::loop here({.log = {.level = net::log_level::off}});
    const connector login = here.run(connector::make(options.login));
    const std::vector<std::string>& addresses = options.addresses;
    expect_addresses(addresses);
    if (verb == "status") {
        return show_status(survey(login, addresses));
    }
    if (verb == "raise") {
        login.ask(addresses.front(), {"PHOENIX.RAFT", "RAISE", options.floor}, 30s);
        std::cout << "All new fencing numbers exceed " << options.floor << '\n';
        return succeeded;
    }
    recover(login, survey(login, addresses));
    return succeeded;
}

} // namespace

action define_raft(CLI::App& command) {
    command.description("Show or recover the Raft group behind the consensus keys");
    command.footer(
        "An ADDRESS is the HOST:PORT at which a peer serves clients (--resp or --tls-port), or unix:PATH.\n"
        "Exit status: 0 on success; 1 if the request was refused or `status` found a problem; 2 on other "
        "errors.");
    const auto options = std::make_shared<raft_arguments>();
    add_login_flags(command, options->login);
    for (CLI::App* const each :
         {command.add_subcommand("status", "Show the role and the log of each peer"),
          command.add_subcommand("recover",
                                 "Let the best survivor continue alone if a majority is lost for good.\n"
                                 "Writes that only the lost peers had are gone.\n"
                                 "If no peer can apply an entry, their leader continues without it")}) {
        each->fallthrough()->add_option("ADDRESS", options->addresses, "All peers")->required();
    }
    CLI::App* const raising = command.add_subcommand(
        "raise",
        "Let all new fencing numbers exceed NUMBER, as after the loss of writes. It never lowers them");
    raising->fallthrough()->add_option("NUMBER", options->floor, "At most 2^52")->required();
    raising
        ->add_option_function<std::string>(
            "ADDRESS", [options](const std::string& address) { options->addresses = {address}; },
            "Any member of the group")
        ->required();
    command.require_subcommand(1);
    return [options, &command] {
        try {
            return manage_group(command.get_subcommands().front()->get_name(), *options);
        } catch (const refusal& error) {
            std::cerr << "phoenix-admin raft: " << error.what() << '\n';
            return found_problem;
        }
    };
}

} // namespace admin
