// phoenix-admin health and may-stop: ask a node for the verdict on its cluster.
#include <phoenix/replication/health.hpp>

#include "access.hpp"
#include "daemon/number_options.hpp"

#include <chrono>
#include <cstdint>
#include <iostream>
#include <memory>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>

#include <unistd.h>

namespace admin {

namespace {

struct health_arguments {
    explicit health_arguments(CLI::App& command) : access(command) {
        command.add_option("ADDRESS", address, address_help)->required();
    }

    node_access access;
    std::string address;
    bool is_json = false;
    std::uint32_t wait_seconds = 0;
};

exit_code show_health(health_arguments& options) {
    // JSON has no control characters, and must keep its UTF-8.
    replication::admin_client::output_handler output = print_text;
    if (options.is_json) {
        output = std::bind_front(&write_output, STDOUT_FILENO);
    }
    const detail::admin_reply reply =
        options.access.ask(options.address, detail::health_command{options.is_json}, output);
    if (reply.outcome != replication::outcome::ok) {
        throw std::runtime_error(options.address + ": " + reply.reason);
    }
    const auto level = static_cast<replication::health_level>(reply.number);
    return level == replication::health_level::ok         ? succeeded
           : level == replication::health_level::degraded ? found_problem
                                                          : found_outage;
}

exit_code await_stop_permission(health_arguments& options) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(options.wait_seconds);
    expect_address(options.address);
    std::random_device random;
    for (std::string shown;;) {
        detail::admin_reply reply;
        try {
            reply = options.access.ask(options.address, detail::stop_command());
        } catch (const std::runtime_error& e) {
            // A hook that ended at the first timeout would let its peer be stopped.
            if (std::chrono::steady_clock::now() >= deadline) {
                throw;
            }
            reply = {replication::outcome::unknown, e.what()};
        }
        if (reply.outcome == replication::outcome::ok) {
            std::cout << options.address << " may stop. The other peers count on that for 30 s.\n";
            return succeeded;
        }
        if (reply.reason != shown) {
            std::cout << options.address << " may not stop: " << printable(reply.reason) << '\n'
                      << std::flush;
            shown = reply.reason;
        }
        if (std::chrono::steady_clock::now() >= deadline) {
            return found_problem;
        }
        // Peers that ask at the same moment may all be refused, so they must not retry in step.
        std::this_thread::sleep_for(
            std::chrono::milliseconds(std::uniform_int_distribution(250, 1000)(random)));
    }
}

} // namespace

action define_health(CLI::App& command) {
    command.description("Judge the whole cluster from one address, and name the cause of each problem");
    command.footer(
        "Exit status: 0 for ok; 1 for degraded; 2 for down; 3 if there is no verdict, as when the peer "
        "cannot be reached.");
    const auto options = std::make_shared<health_arguments>(command);
    command.add_flag("--json", options->is_json, "Print one JSON object, as GET /health does");
    return [options] {
        return show_health(*options);
    };
}

action define_may_stop(CLI::App& command) {
    command.description(
        "Ask whether a peer can stop without taking a majority or the last copy of a write away");
    command.footer("Exit status: 0 if the peer may stop; 1 if it may not; 2 on other errors.");
    const auto options = std::make_shared<health_arguments>(command);
    detail::bind_number(command, "--wait", options->wait_seconds, "Seconds for which to ask again");
    return [options] {
        return await_stop_permission(*options);
    };
}

} // namespace admin
