#include "access.hpp"

#include <phoenix/net/connect.hpp>
#include <phoenix/net/offload.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/flags.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <iostream>
#include <system_error>

#include <unistd.h>

namespace admin {

namespace {

[[nodiscard]] net::task<> append_output(std::string* text, std::string_view piece) {
    text->append(piece);
    co_return;
}

[[nodiscard]] bool means_no_listener(const std::error_code& error) {
    return error == std::errc::connection_refused || error == std::errc::host_unreachable ||
           error == std::errc::network_unreachable || error == std::errc::no_such_file_or_directory;
}

} // namespace

node_access::node_access(CLI::App& command)
    : links_(command, "--node", "a certificate with the URI phoenix://CLUSTER/admin") {
    command.add_option("--cluster", options_.cluster, "The cluster's name")->required();
    command.add_option("--secret-file", secret_file_, "A file with the secrets of the cluster, one per line");
}

net::loop& node_access::start() {
    links_.apply(options_.security, !secret_file_.empty());
    secrets_ = secret_file_.empty() ? std::vector<std::string>(1)
                                    : replication::read_secrets("--secret-file", secret_file_);
    return loop_.emplace(net::loop_options{.log = {.level = net::log_level::off}});
}

template <class Client>
Client node_access::connect_as(const std::string& address) {
    expect_address(address);
    net::loop& here = loop();
    options_.deadline = timeout;
    std::vector<net::endpoint> found;
    try {
        found = here.run(net::resolve_address(address));
    } catch (const std::system_error& e) {
        throw std::runtime_error(fmt::format("{}: {}", address, e.what()));
    }
    std::string failure;
    bool may_have_node = false;
    for (const net::endpoint& each : found) {
        for (const std::string& secret : secrets_) {
            options_.secret = secret;
            Client client(here, options_);
            try {
                here.run(client.connect(each));
                return client;
            } catch (const std::system_error& e) {
                const auto* const closed = dynamic_cast<const replication::session_closed*>(&e);
                const bool is_wrong_secret =
                    closed != nullptr && closed->reason() == replication::close_reason::wrong_proof;
                if (is_wrong_secret) {
                    failure =
                        "the node accepts no secret of --secret-file: give the file that the nodes have";
                } else if (closed != nullptr &&
                           closed->reason() == replication::close_reason::other_cluster) {
                    failure = fmt::format("the node is not in the cluster '{}': correct --cluster",
                                          options_.cluster);
                } else if (!may_have_node) {
                    failure =
                        fmt::format("{} (expected a running node, at the address of its --listen)", e.what());
                }
                may_have_node = may_have_node || !means_no_listener(e.code());
                if (!is_wrong_secret) {
                    break;
                }
            }
        }
    }
    if (!may_have_node) {
        throw unreachable(address + ": " + failure);
    }
    throw std::runtime_error(address + ": " + failure);
}

replication::admin_client node_access::connect(const std::string& address) {
    return connect_as<replication::admin_client>(address);
}

replication::conflict_client node_access::connect_for_conflicts(const std::string& address) {
    return connect_as<replication::conflict_client>(address);
}

detail::admin_reply node_access::ask(const std::string& address, const detail::admin_command& command,
                                     const replication::admin_client::output_handler& output) {
    replication::admin_client client = connect(address);
    try {
        return loop().run(detail::administer(client, command, output));
    } catch (const std::system_error& e) {
        throw std::runtime_error(address + ": " + e.what());
    }
}

void expect_address(const std::string& text) {
    try {
        if (!net::endpoint::try_parse(text)) {
            (void)net::host_and_port::parse(text);
        }
    } catch (const std::exception&) {
        throw std::runtime_error("ADDRESS: expected HOST:PORT or [IPV6]:PORT");
    }
}

std::string printable_lines(std::string_view text) {
    std::string shown(text);
    std::ranges::replace_if(shown, [](char each) { return each != '\n' && (each < ' ' || each > '~'); }, '?');
    return shown;
}

std::string printable(std::string_view text) {
    std::string shown = printable_lines(text);
    std::ranges::replace(shown, '\n', '?');
    return shown;
}

net::task<> print_text(std::string_view piece) {
    const std::string shown = printable_lines(piece);
    co_await write_output(STDOUT_FILENO, shown);
}

net::task<> write_output(int descriptor, std::string_view piece) {
    // A pipe can block for long, and the loop must keep the connection alive meanwhile.
    const auto write_all = [&] {
        while (!piece.empty()) {
            if (const ssize_t written = ::write(descriptor, piece.data(), piece.size()); written >= 0) {
                piece.remove_prefix(static_cast<std::size_t>(written));
            } else if (const int code = errno; code != EINTR) {
                throw std::system_error(code, std::generic_category(), "writing the output");
            }
        }
    };
    co_await net::offload(write_all);
}

replication::admin_client::output_handler collect_into(std::string& text) {
    return std::bind_front(&append_output, &text);
}

exit_code report(const detail::admin_reply& reply, const std::string& success) {
    using replication::outcome;
    if (reply.outcome == outcome::ok) {
        std::cout << success << (success.empty() ? "" : "\n");
        if (!reply.reason.empty()) {
            std::cerr << "phoenix-admin: warning: " << printable(reply.reason) << '\n';
        }
        return succeeded;
    }
    std::cerr << "phoenix-admin: "
              << (reply.outcome == outcome::unknown       ? "the change may still be made: "
                  : reply.outcome == outcome::unconfirmed ? "the change was made, but is not complete: "
                                                          : "")
              << printable(reply.reason) << '\n';
    return found_problem;
}

} // namespace admin
