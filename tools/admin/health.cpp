// phoenix-admin health and may-stop: ask a peer for the verdict on its cluster, through PHOENIX.HEALTH.
#include <phoenix/net/loop.hpp>

#include "commands.hpp"
#include <resp/client/client.hpp>
#include <resp/client/login_flags.hpp>
#include <resp/config/number_options.hpp>

#include <chrono>
#include <cstdint>
#include <iostream>
#include <memory>
#include <random>
#include <sstream>
#include <stdexcept>
#include <string>
#include <thread>

namespace admin {

namespace {

struct health_arguments {
    resp_client::login_options login;
    std::string address;
    std::uint32_t wait_seconds = 0;
};

/// The peer itself waits 2 s for silent members.
constexpr std::chrono::seconds health_timeout{10};

[[nodiscard]] std::shared_ptr<health_arguments> add_health_arguments(CLI::App& command) {
    auto options = std::make_shared<health_arguments>();
    resp_client::add_login_flags(command, options->login);
    command.add_option("ADDRESS", options->address, "HOST:PORT at which a peer serves clients, or unix:PATH")
        ->required();
    return options;
}

[[nodiscard]] std::string ask_health(const health_arguments& options, const char* subcommand) {
    if (!resp_client::is_address(options.address)) {
        throw std::runtime_error("address: expected HOST:PORT, [IPV6]:PORT or unix:PATH");
    }
    phoenix::net::loop here({.log = {.level = phoenix::net::log_level::off}});
    const resp_client::connector login = here.run(resp_client::connector::make(options.login));
    return login.ask(options.address, {"PHOENIX.HEALTH", subcommand}, health_timeout).text;
}

exit_code show_health(const health_arguments& options) {
    const std::string text = ask_health(options, "TEXT");
    const std::string level = text.substr(0, text.find(':'));
    if (level != "ok" && level != "degraded" && level != "down") {
        throw std::runtime_error(options.address + ": expected a verdict, found another reply");
    }
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
        std::cout << resp_client::printable(line) << '\n';
    }
    return level == "ok" ? succeeded : level == "degraded" ? found_problem : found_outage;
}

exit_code await_stop_permission(const health_arguments& options) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(options.wait_seconds);
    std::random_device random;
    for (std::string shown;;) {
        std::string answer;
        try {
            answer = resp_client::printable(ask_health(options, "STOP"));
        } catch (const std::runtime_error& e) {
            // A hook that ended at the first timeout would let its peer be stopped.
            if (std::chrono::steady_clock::now() >= deadline) {
                throw;
            }
            answer = e.what();
        }
        if (answer == "OK") {
            std::cout << options.address << " may stop. The other peers count on that for 30 s.\n";
            return succeeded;
        }
        if (answer != shown) {
            std::cout << options.address << " may not stop: " << answer << '\n' << std::flush;
            shown = answer;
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
    return [options = add_health_arguments(command)] {
        return show_health(*options);
    };
}

action define_may_stop(CLI::App& command) {
    command.description("Ask whether a peer can stop without taking a majority or a last copy away");
    command.footer("Exit status: 0 if the peer may stop; 1 if it may not; 2 on other errors.");
    const auto options = add_health_arguments(command);
    resp::bind_number(command, "--wait", options->wait_seconds, "Seconds for which to ask again",
                      resp::whole_number{});
    return [options] {
        return await_stop_permission(*options);
    };
}

} // namespace admin
