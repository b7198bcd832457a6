// phoenix-admin conflicts: lists and resolves the concurrent writes that the fields of agents leave to a person.
#include "access.hpp"
#include "daemon/number_options.hpp"
#include "telemetry/utf8.hpp"

#include <fmt/format.h>

#include <cstdint>
#include <iostream>
#include <memory>
#include <string>

namespace admin {

namespace {

struct conflict_arguments {
    explicit conflict_arguments(CLI::App& command) : access(command) {}

    node_access access;
    std::string address;
    std::string field;
    std::string agent;
    std::uint64_t ticket = 0;
    std::uint32_t write = 0;
};

exit_code list_conflicts(conflict_arguments& options) {
    replication::conflict_client client = options.access.connect_for_conflicts(options.address);
    const replication::conflict_list found = options.access.loop().run(client.list());
    // printable() would make values look equal that differ only outside ASCII.
    const auto print_line = [](const std::string& line) {
        std::cout << detail::without_controls(line) << '\n';
    };
    for (const replication::agents::field_conflict& each : found.conflicts) {
        print_line(fmt::format("field {}, agent {}, ticket {}: {}", each.field,
                               phoenix::crdt::quoted_text(each.agent), each.ticket, each.reason));
        for (std::size_t index = 0; index < each.writes.size(); ++index) {
            const auto& write = each.writes[index];
            print_line(fmt::format("    write {}, by node {} at {} us: {}", index, write.node,
                                   write.time.wall_us, write.value));
        }
    }
    if (found.omitted != 0) {
        std::cout << found.omitted << " further conflicts appear once these are resolved\n";
    }
    return found.conflicts.empty() && found.omitted == 0 ? succeeded : found_problem;
}

exit_code resolve_conflict(conflict_arguments& options) {
    replication::conflict_client client = options.access.connect_for_conflicts(options.address);
    const replication::result<> done = options.access.loop().run(
        client.resolve(options.field, options.agent, options.ticket, options.write));
    return report({done.outcome, done.reason}, "The conflict is resolved.");
}

} // namespace

action define_conflicts(CLI::App& command) {
    command.description("List or resolve the conflicts in the fields of agents");
    command.footer(
        "Exit status: 0 on success; 1 if `list` finds a conflict, or `resolve` fails; 2 on other errors.");
    const auto options = std::make_shared<conflict_arguments>(command);
    command.add_subcommand("list", "Show each conflict, with its writes");
    CLI::App& resolve =
        *command.add_subcommand("resolve", "Keep one write of a conflict, and discard the others");
    resolve.add_option("FIELD", options->field, "The field, as `list` names it")->required();
    resolve.add_option("AGENT", options->agent, "The id of the agent")->required();
    detail::bind_number(resolve, "TICKET", options->ticket,
                        "The ticket; refused if the writes have changed since")
        ->required();
    detail::bind_number(resolve, "WRITE", options->write, "The number of the write to keep")->required();
    for (CLI::App* const each : command.get_subcommands({})) {
        each->fallthrough()->add_option("ADDRESS", options->address, address_help)->required();
    }
    command.require_subcommand(1);
    return [options, &command] {
        return command.got_subcommand("list") ? list_conflicts(*options) : resolve_conflict(*options);
    };
}

} // namespace admin
