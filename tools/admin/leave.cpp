// phoenix-admin leave: retires a peer, by repeating PHOENIX.MEMBERS LEAVE until the peer has handed over its data.
#include <phoenix/net/loop.hpp>

#include "commands.hpp"
#include <resp/client/client.hpp>
#include <resp/client/login_flags.hpp>

#include <chrono>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>

namespace admin {

namespace {

struct leave_arguments {
    resp_client::login_options login;
    std::string address;
};

/// `error` is the part of the message after the address. A timeout in handing over the votes has the code ERR,
/// since the peer has not begun to leave then.
[[nodiscard]] bool is_leave_pending(std::string_view error) {
    return error.starts_with(": UNKNOWN ") || error.starts_with(": LOADING ") ||
           error.find("still needs this node's vote") != std::string_view::npos;
}

exit_code retire_peer(const leave_arguments& options) {
    if (!resp_client::is_address(options.address)) {
        throw std::runtime_error("address: expected HOST:PORT, [IPV6]:PORT or unix:PATH");
    }
    phoenix::net::loop here({.log = {.level = phoenix::net::log_level::off}});
    const resp_client::connector login = here.run(resp_client::connector::make(options.login));
    for (;;) {
        try {
            login.ask(options.address, {"PHOENIX.MEMBERS", "LEAVE"}, std::chrono::minutes(2));
            std::cout << options.address << " has left. Stop it; if it is started again, it joins again.\n";
            return succeeded;
        } catch (const resp_client::refusal& error) {
            const std::string message = error.what();
            std::cerr << "phoenix-admin leave: " << message << '\n';
            if (!is_leave_pending(std::string_view(message).substr(options.address.size()))) {
                return found_problem;
            }
        }
        std::this_thread::sleep_for(std::chrono::seconds(1));
    }
}

} // namespace

action define_leave(CLI::App& command) {
    command.description(
        "Let a peer hand over its data and its votes, and wait until it has left the cluster");
    command.footer("Prints the obstacle while it waits. If it is interrupted, the peer may go on leaving.\n"
                   "Exit status: 0 once the peer has left; 1 if it refuses; 2 on other errors.");
    const auto options = std::make_shared<leave_arguments>();
    resp_client::add_login_flags(command, options->login);
    command
        .add_option("ADDRESS", options->address, "HOST:PORT at which the peer serves clients, or unix:PATH")
        ->required();
    return [options] {
        return retire_peer(*options);
    };
}

} // namespace admin
