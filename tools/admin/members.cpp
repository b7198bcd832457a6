// phoenix-admin members, leave, repair, finalize-upgrade and correct-time: commands with a single outcome.
#include "access.hpp"
#include "daemon/number_options.hpp"

#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <memory>
#include <string>
#include <thread>

namespace admin {

namespace {

using members_verb = detail::members_command::verb;

constexpr const char* change_statuses =
    "Exit status: 0 on success; 1 if the node refuses, or does not know the outcome; 2 on other errors.";

struct change_arguments {
    explicit change_arguments(CLI::App& command) : access(command) {}

    [[nodiscard]] detail::admin_reply ask(const detail::admin_command& command) {
        return access.ask(address, command, print_text);
    }

    node_access access;
    std::string address;
    std::uint64_t node = 0;
    bool accepts_loss = false;
    bool is_forced = false;
    bool is_full_sync = false;
    bool shows_guests = false;
};

exit_code manage_members(const std::string& name, change_arguments& options) {
    using replication::departure;
    if (name == "list") {
        const members_verb verb = options.shows_guests ? members_verb::list_guests : members_verb::list;
        return report(options.ask(detail::members_command{verb}), "");
    }
    if (name == "bootstrap") {
        return report(options.ask(detail::members_command{members_verb::bootstrap}),
                      "The member list exists.");
    }
    if (name == "recover") {
        return report(options.ask(detail::members_command{members_verb::recover}),
                      "This node is now the only voter on the member list. Remove the lost members next.");
    }
    const detail::members_command removal{members_verb::remove, phoenix::node_id(options.node),
                                          options.accepts_loss ? departure::with_loss : departure::for_good,
                                          options.is_forced ? replication::removal_mode::forced
                                                            : replication::removal_mode::checked};
    return report(options.ask(removal), fmt::format("Node {} is removed for good.", options.node));
}

exit_code retire_peer(change_arguments& options) {
    for (;;) {
        const detail::admin_reply reply = options.ask(detail::members_command{members_verb::leave});
        if (!reply.is_pending) {
            return report(reply, options.address +
                                     " has left. Stop it. To join again, it needs an empty directory.");
        }
        std::cerr << "phoenix-admin leave: waiting: " << printable(reply.reason) << '\n';
        std::this_thread::sleep_for(std::chrono::seconds(1));
    }
}

exit_code repair_node(change_arguments& options) {
    const detail::admin_reply reply =
        options.ask(detail::repair_command{phoenix::node_id(options.node), options.is_full_sync});
    return report(
        reply, options.is_full_sync
                   ? fmt::format("Fetched {} objects from node {}.", reply.number, options.node)
                   : "The comparison has begun. `phoenix-admin health` shows its result in a few seconds.");
}

} // namespace

action define_members(CLI::App& command) {
    command.description("Show the members of a cluster, create their list, or remove a dead one");
    command.footer(change_statuses);
    const auto options = std::make_shared<change_arguments>(command);
    command.add_subcommand("list", "Show the members that a node knows, and the number of guests")
        ->add_flag("--guests", options->shows_guests, "Also show each guest");
    command.add_subcommand("bootstrap",
                           "Wait until the cluster is founded, and let a node that is alone found one");
    command.add_subcommand("recover",
                           "Make this node the only voter on the list, if a majority is lost for good");
    CLI::App& remove =
        *command.add_subcommand("remove", "Remove a node that is down, for good. A running one uses `leave`");
    detail::bind_number(remove, "ID", options->node, "The node to remove", detail::whole_number{1})
        ->required();
    remove.add_flag("--accept-loss", options->accepts_loss, "Remove the node even if only it has some data");
    remove.add_flag("--force", options->is_forced, "Skip the checks of memory and of the majority");
    for (CLI::App* const each : command.get_subcommands({})) {
        each->fallthrough()->add_option("ADDRESS", options->address, address_help)->required();
    }
    command.require_subcommand(1);
    return [options, &command] {
        return manage_members(command.get_subcommands().front()->get_name(), *options);
    };
}

action define_leave(CLI::App& command) {
    command.description(
        "Let a peer hand over its data and its votes, and wait until it has left the cluster");
    command.footer("Prints the obstacle while it waits. If it is interrupted, the peer may go on leaving.\n"
                   "Exit status: 0 once the peer has left; 1 if it refuses; 2 on other errors.");
    const auto options = std::make_shared<change_arguments>(command);
    command.add_option("ADDRESS", options->address, address_help)->required();
    return [options] {
        return retire_peer(*options);
    };
}

action define_repair(CLI::App& command) {
    command.description(
        "Let a node compare its objects with those of its peers now, and repair the differences");
    command.footer(change_statuses);
    const auto options = std::make_shared<change_arguments>(command);
    command.add_option("ADDRESS", options->address, address_help)->required();
    CLI::Option* const peer =
        detail::bind_number(command, "--peer", options->node, "Only with this node", detail::whole_number{1});
    command
        .add_flag("--full", options->is_full_sync,
                  "Fetch all objects of that node, even if they seem to be equal")
        ->needs(peer);
    return [options] {
        return repair_node(*options);
    };
}

action define_finalize_upgrade(CLI::App& command) {
    command.description(
        "Switch the cluster to the new versions of its types. The previous release is then refused");
    command.footer(change_statuses);
    const auto options = std::make_shared<change_arguments>(command);
    command.add_option("ADDRESS", options->address, address_help)->required();
    return [options] {
        return report(options->ask(detail::members_command{members_verb::finalize_upgrade}),
                      "All members have converted their data.");
    };
}

action define_correct_time(CLI::App& command) {
    command.description(
        "Move the cluster time to the wall clocks of the members, if these agree. Objects whose "
        "deadlines it skips expire at once");
    command.footer(change_statuses);
    const auto options = std::make_shared<change_arguments>(command);
    command.add_option("ADDRESS", options->address, address_help)->required();
    return [options] {
        return report(options->ask(detail::members_command{members_verb::correct_time}),
                      "The cluster time follows the wall clocks.");
    };
}

} // namespace admin
