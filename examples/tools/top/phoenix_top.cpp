// phoenix-top: a live view of a cluster of phoenix-peer, read over the ports for Redis clients.
#include <phoenix/config.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "cluster_view.hpp"
#include "host_watcher.hpp"
#include "screen.hpp"
#include "verdict_watcher.hpp"
#include <peer/config/command_line.hpp>
#include <peer/config/number_options.hpp>
#include <tools/resp_client/login_flags.hpp>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <iostream>
#include <limits>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace {

using namespace top;
namespace net = phoenix::net;

enum exit_code : int { succeeded = 0, host_failed = 1, failed = 2 };

/// The interval at which the keyboard is read and the screen is updated.
constexpr net::nanoseconds frame_interval = std::chrono::milliseconds(100);

struct top_options {
    std::vector<std::string> hosts;
    watch_options watch;
    resp_client::login_options login;
    bool is_batch = false;
    /// 0 for no limit.
    std::uint32_t iterations = 0;
};

/// Adds the default port if `host` has none. Throws std::runtime_error if the result is not an address.
[[nodiscard]] std::string address_of(const std::string& host) {
    const bool has_port = host.find(':') != std::string::npos && !host.ends_with(']');
    std::string address = has_port ? host : host + ":6379";
    if (!resp_client::is_address(address)) {
        // The text is not quoted, since it may be a URL with a password.
        throw std::runtime_error("expected only hosts such as db1, db1:6379 or [::1]:6379");
    }
    return address;
}

/// Returns an exit code if the program must end now.
[[nodiscard]] std::optional<int> parse_options(int count, char** values, top_options& made) {
    double interval = 1;
    double timeout = 2;
    CLI::App app("phoenix-top: a live view of a cluster of phoenix-peer");
    app.footer("Keys: q quits; the arrow keys, Page Up and Page Down scroll.\n"
               "Exit status: 1 if a host did not answer in the last of the --iterations; 2 on other errors.");
    app.set_version_flag("--version", "phoenix-top " PHOENIX_VERSION_STRING);
    app.add_option("HOST", made.hosts,
                   "HOST[:PORT] at which a peer serves clients (--resp or --tls-port), or unix:PATH; "
                   "the default port is 6379")
        ->required();
    resp::bind_number(app, "-d,--interval", interval, "Seconds between two updates", resp::seconds_format)
        ->capture_default_str();
    resp::bind_number(app, "--timeout", timeout, "Seconds within which a peer must reply",
                      resp::seconds_format)
        ->capture_default_str();
    app.add_flag("-b,--batch", made.is_batch, "Print each update as plain text; needs no terminal");
    resp::bind_number(app, "-n,--iterations", made.iterations, "End after this many updates",
                      resp::whole_number{1, 1'000'000'000});
    resp_client::add_login_flags(app, made.login);
    try {
        resp::parse_command_line(app, count, values);
    } catch (const CLI::ParseError& e) {
        return app.exit(e) == 0 ? succeeded : failed;
    }
    made.watch.interval = std::chrono::round<net::nanoseconds>(std::chrono::duration<double>(interval));
    made.watch.timeout = std::chrono::round<net::nanoseconds>(std::chrono::duration<double>(timeout));
    std::ranges::transform(made.hosts, made.hosts.begin(), address_of);
    return std::nullopt;
}

/// Prints the view at each interval. The first view waits for two samples of each host, so that it can show rates.
net::task<> print_views(const std::vector<host_watcher>* hosts, const verdict_watcher* verdict,
                        const top_options* options) {
    while (!std::ranges::all_of(*hosts, &host_watcher::is_settled) || verdict->latest().text.empty()) {
        co_await net::sleep_for(std::min(frame_interval, options->watch.interval) / 2);
    }
    for (std::uint64_t printed = 1;; ++printed) {
        for (const line& each : view_of(*hosts, verdict->latest(), std::numeric_limits<std::size_t>::max())) {
            std::cout << each.text << '\n';
        }
        std::cout << '\n' << std::flush;
        if (!std::cout) {
            throw std::runtime_error("cannot write to standard output");
        }
        if (printed == options->iterations) {
            co_return;
        }
        co_await net::sleep_for(options->watch.interval);
    }
}

/// Updates the terminal until the user quits. Returns true if --iterations ended the updates instead.
net::task<bool> show_views(const std::vector<host_watcher>* hosts, const verdict_watcher* verdict,
                           const top_options* options) {
    net::loop& here = co_await net::this_loop();
    screen terminal;
    const net::monotonic_time began = here.now();
    while (terminal.handle_input()) {
        terminal.draw(view_of(*hosts, verdict->latest(), terminal.width()));
        if (options->iterations != 0 &&
            (here.now() - began) / options->watch.interval >= options->iterations) {
            co_return true;
        }
        co_await net::sleep_for(frame_interval);
    }
    co_return false;
}

net::task<> watch(net::scope& children, std::vector<host_watcher>* hosts, verdict_watcher* verdict,
                  const top_options* options, exit_code* result) {
    for (host_watcher& each : *hosts) {
        children.spawn(each.run());
    }
    children.spawn(verdict->run());
    bool is_complete = true;
    if (options->is_batch) {
        co_await print_views(hosts, verdict, options);
    } else {
        is_complete = co_await show_views(hosts, verdict, options);
    }
    if (is_complete && std::ranges::any_of(*hosts, [](const host_watcher& each) { return !each.latest(); })) {
        *result = host_failed;
    }
}

} // namespace

int main(int count, char** values) try {
    top_options options;
    if (const std::optional<int> code = parse_options(count, values, options)) {
        return *code;
    }
    // Log lines would garble the screen.
    net::loop here({.log = {.level = net::log_level::off}});
    const resp_client::connector peers = here.run(resp_client::connector::make(options.login));
    std::vector<host_watcher> hosts;
    hosts.reserve(options.hosts.size());
    for (const std::string& each : options.hosts) {
        hosts.emplace_back(each, options.watch, peers);
    }
    verdict_watcher verdict(hosts, options.watch, peers);
    exit_code result = succeeded;
    if (options.is_batch) {
        // Signals keep their default action, so they end the program even while a full pipe blocks its output.
        here.run(net::with_scope(&watch, &hosts, &verdict, &options, &result));
    } else {
        here.run(net::when_any(net::until_signal({SIGINT, SIGTERM, SIGHUP}),
                               net::with_scope(&watch, &hosts, &verdict, &options, &result)));
    }
    return result;
} catch (const std::exception& e) {

    std::cerr << "phoenix-top: " << e.what() << '\n';
    return failed;
}
