// phoenix-admin list, get and watch. The node renders the objects, so this program needs none of their types.
#include "access.hpp"

#include <functional>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>

#include <unistd.h>

namespace admin {

namespace {

using objects_verb = detail::objects_command::verb;

struct objects_arguments {
    explicit objects_arguments(CLI::App& command) : access(command) {}

    node_access access;
    std::string address;
    detail::objects_command request;
};

exit_code show_objects(objects_arguments& options) {
    const detail::admin_reply reply =
        options.access.ask(options.address, options.request, std::bind_front(&write_output, STDOUT_FILENO));
    if (reply.outcome != replication::outcome::ok) {
        throw std::runtime_error(options.address + ": " + reply.reason);
    }
    const bool is_get = options.request.action == objects_verb::get;
    if (is_get && reply.number == 0) {
        std::cerr << "phoenix-admin get: "
                  << (options.request.group.empty()
                          ? "this node shows no object with this key; for an agreed key, pass --group\n"
                          : "the group lacks this key\n");
    }
    for (const std::string& each : reply.omitted) {
        std::cerr << "NOT SHOWN: " << printable(each) << '\n';
    }
    return (is_get ? reply.number > 0 : reply.omitted.empty()) ? succeeded : found_problem;
}

[[nodiscard]] action define_objects(CLI::App& command, objects_verb verb) {
    const auto options = std::make_shared<objects_arguments>(command);
    detail::objects_command& request = options->request;
    request.action = verb;
    if (verb == objects_verb::get) {
        command.add_option("KEY", request.key, "The key of the object")->required();
    } else {
        command.add_option("--prefix", request.key, "Only keys that begin with this text");
    }
    command.add_option("ADDRESS", options->address, address_help)->required();
    command.add_option("--type", request.type, "Only objects of this type, as the output names it");
    if (verb != objects_verb::watch) {
        command.add_option("--group", request.group,
                           "Read the agreed keys of this raft::kv instead of objects");
    }
    return [options] {
        return show_objects(*options);
    };
}

} // namespace

action define_list(CLI::App& command) {
    command.description("Print a node's objects in no particular order, each as one line of JSON");
    command.footer("Exit status: 0 on success; 1 if the node cannot show some objects; 2 after an error.");
    return define_objects(command, objects_verb::list);
}

action define_get(CLI::App& command) {
    command.description("Print one object as JSON");
    command.footer("Exit status: 0 on success; 1 if there is no such object; 2 after an error.");
    return define_objects(command, objects_verb::get);
}

action define_watch(CLI::App& command) {
    command.description(
        "List the ordinary objects, and then print the latest value of each one that changes");
    command.footer("Exit status: 2 after an error, as when the node stops.");
    return define_objects(command, objects_verb::watch);
}

} // namespace admin
