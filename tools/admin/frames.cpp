// phoenix-admin frames: prints the frames that a node has recorded, as text or JSON.
//
// It decodes the types of phoenix-peer and a few common ones. For types of your own, extend the list in
// print_recordings(), or use replication::frame_printer in a program of your own.
#include <phoenix/crdt/or_set.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/replication/inspection.hpp>

#include "commands.hpp"
#include "daemon/number_options.hpp"
#include <resp/keyspace/redis_value.hpp>

#include <iostream>
#include <memory>
#include <string>
#include <system_error>
#include <vector>

namespace admin {

namespace {

using namespace phoenix;

struct frames_options {
    std::vector<std::string> paths;
    std::vector<std::uint64_t> peers;
    std::vector<std::uint64_t> links;
    replication::print_options print;
};

[[nodiscard]] codec::frame_kind parse_frame_kind(const std::string& text) {
    for (int number = 1; number < 256 && !text.empty(); ++number) {
        const auto kind = static_cast<codec::frame_kind>(number);
        if (text == codec::to_string(kind) || text == std::to_string(number)) {
            return kind;
        }
    }
    throw CLI::ValidationError("expected a kind of frame, such as batch, found '" + text + "'");
}

exit_code print_recordings(frames_options options) {
    replication::printable_types types;
    types.add<resp::redis_value>("redis_value", 2);
    types.add<crdt::pn_counter>("counter");
    types.add<crdt::or_set<std::string>>("names");
    types.add<replication::counter>();
    types.add<replication::set<std::string>>();
    types.add<replication::value<std::string>>();
    types.add<replication::map<std::string, std::string>>();
    options.print.links.insert(options.links.begin(), options.links.end());
    for (const std::uint64_t number : options.peers) {
        options.print.peers.emplace(number);
    }
    replication::frame_printer printer(types, options.print);
    constexpr const char* prefix = "phoenix-admin frames: ";
    exit_code code = succeeded;
    for (const std::string& path : options.paths) {
        try {
            if (!printer.print_file(path, std::cout)) {
                std::cerr << prefix << path << " ends within a frame, which is not shown\n";
            }
        } catch (const std::system_error& error) {
            std::cerr << prefix << "expected an intact recording in " << path << ": " << error.what() << '\n';
            code = found_problem;
        }
    }
    if (!std::cout.flush()) {
        std::cerr << prefix << "the output could not be written\n";
        return found_problem;
    }
    return code;
}

} // namespace

action define_frames(CLI::App& command) {
    command.description("Print the frames that a node has recorded");
    command.footer(
        "Repeat --kind, --key, --peer or --link to select several.\n"
        "Exit status: 0 on success; 1 if a file is damaged or unreadable; 2 for invalid arguments.");
    const auto options = std::make_shared<frames_options>();
    replication::print_options& print = options->print;
    command.add_option("FILE", options->paths, "Recordings, as made by a daemon with --record")->required();
    command.add_flag("--json", print.is_json, "Print one JSON object for each frame");
    const auto add_filter = [&command](const char* name, const std::string& help) {
        return command.add_option(name, help)->type_name("TEXT")->take_all();
    };
    add_filter("--kind", "Only frames of this kind: a name such as batch, or a number")
        ->each([&print](const std::string& kind) { print.kinds.insert(parse_frame_kind(kind)); });
    add_filter("--key", "Only objects with this key")->each([&print](const std::string& key) {
        print.keys.insert(key);
    });
    add_filter("--direction", "Only frames that were sent, or received")
        ->check(CLI::IsMember({"sent", "received"}))
        ->each([&print](const std::string& direction) { print.is_sent = direction == "sent"; });
    replication::detail::bind_number(command, "--peer", options->peers, "Only frames from and to this node")
        ->allow_extra_args(false);
    replication::detail::bind_number(command, "--link", options->links, "Only frames of this connection")
        ->allow_extra_args(false);
    return [options] {
        return print_recordings(*options);
    };
}

} // namespace admin
