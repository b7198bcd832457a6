// The way to a node: its address, and the flags with which phoenix-admin proves that it belongs to the cluster.
//
//   const auto access = std::make_shared<node_access>(command);           // adds the flags
//   const admin_reply reply = access->ask("10.0.0.1:7901", health_command(), print_text);
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>
#include <phoenix/replication/inspection.hpp>

#include "commands.hpp"
#include "daemon/link_flags.hpp"

#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace admin {

namespace net = phoenix::net;
namespace replication = phoenix::replication;
/// The library's parts for command lines, and the commands that nodes answer.
namespace detail = phoenix::replication::detail;

inline constexpr const char* address_help = "HOST:PORT at which a node listens for its peers (--listen)";

/// Thrown if nothing accepts connections at an address. After any other error, a node may be running there.
struct unreachable : std::runtime_error {
    using runtime_error::runtime_error;
};

/// All errors about a node begin with its address, and say what to do.
class node_access {
public:
    /// Adds the flags. This object must outlive the parsing.
    explicit node_access(CLI::App& command);

    /// Tries all addresses of a host, and all secrets of the file. The first call reads the files.
    [[nodiscard]] replication::admin_client connect(const std::string& address);

    /// Connects, and runs one command.
    [[nodiscard]] detail::admin_reply ask(const std::string& address, const detail::admin_command& command,
                                          const replication::admin_client::output_handler& output = {});

    /// Like connect(), for the conflicts of agents.
    [[nodiscard]] replication::conflict_client connect_for_conflicts(const std::string& address);

    /// The loop of all clients.
    [[nodiscard]] net::loop& loop() { return loop_ ? *loop_ : start(); }

    /// For connecting, and for a node that has fallen silent.
    std::chrono::seconds timeout{10};

private:
    net::loop& start();

    template <class Client>
    [[nodiscard]] Client connect_as(const std::string& address);

    replication::admin_options options_;
    std::string secret_file_;
    std::vector<std::string> secrets_;
    detail::link_flags links_;
    std::optional<net::loop> loop_;
};

/// Throws unless the text is HOST:PORT or the like. The error does not quote it, since it may be a misplaced secret.
void expect_address(const std::string& text);

/// Replaces the characters that could control a terminal, except for line feeds.
[[nodiscard]] std::string printable_lines(std::string_view text);
/// Also replaces line feeds, so that a name cannot pose as a line of the output.
[[nodiscard]] std::string printable(std::string_view text);

/// Output handlers. The first is for text, and the second for bytes. It throws std::system_error, as at a closed pipe.
[[nodiscard]] net::task<> print_text(std::string_view piece);
[[nodiscard]] net::task<> write_output(int descriptor, std::string_view piece);

/// Returns an output handler that appends to `text`.
[[nodiscard]] replication::admin_client::output_handler collect_into(std::string& text);

/// Prints `success` and any warning of the reply, or else its reason, on standard error.
[[nodiscard]] exit_code report(const detail::admin_reply& reply, const std::string& success);

} // namespace admin
