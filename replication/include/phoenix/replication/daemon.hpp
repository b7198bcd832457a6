// One call that makes a node with your own types a complete daemon.
//
//   net::task<> serve(node& node) { ... }
//
//   int main(int argc, char** argv) {
//       return run_daemon(argc, argv, {.name = "shop"}, serve);
//   }
//
// The daemon has flags and a configuration file, reads the cluster's secret from a file, stops in order on a signal,
// notifies systemd, serves probes, metrics and the status page, and answers phoenix-admin. A service with its own main()
// takes these parts one by one, from flags.hpp, supervision.hpp and serve_administration(). Link phoenix::daemon.
// docs/guides/writing-a-peer.md is the guide.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/flags.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/supervision.hpp>

#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::replication {

/// The parts of a daemon whose node does not run yet. They live until that node has stopped.
struct daemon_context {
    net::loop& loop;
    replication::node& node;
    node_monitor& monitor;
    /// Writes a line to the log, whatever its level is.
    std::function<void(net::log_level level, std::string_view event, std::string_view message)> announce;
};

/// Only `name` is required. The functions are called once, in this order.
struct daemon_options {
    /// The name of the program, for its messages.
    std::string name = {};
    /// Shown by --version, in crash reports, and in the status of peers.
    std::string version = PHOENIX_VERSION_STRING;
    /// One line for --help.
    std::string description = {};
    /// The defaults of the flags, and the options that have no flag.
    node_options node = {};
    net::loop_options loop = {};

    /// Adds the program's own flags.
    std::function<void(flag_set&)> add_flags = {};
    /// Checks these flags, and may change `node` and `loop`, which the other flags have set by then. It reports a
    /// mistake like flag_set::add_check().
    std::function<void(daemon_options&, flag_set&)> configure = {};
    /// Constructs the node, for a program with a type_registry or with agents. It is repeated while an address is in use.
    std::function<std::unique_ptr<replication::node>(net::loop&, const node_options&)> make_node = {};
    /// Awaited before the node runs, for example to add a service. The result is kept until the node has stopped.
    std::function<net::task<std::shared_ptr<void>>(daemon_context&)> prepare = {};
};

/// Runs a daemon on this thread until SIGINT or SIGTERM, and returns the exit status: 0 after an orderly stop, 1 after a
/// failure, 2 for invalid options, and 3 if a stop or a failure leaves writes that no disk and no peer has
/// (stop_result() in health.hpp). A guest that the members have removed returns 3 if it had unconfirmed writes, and
/// otherwise 4. Logs each reason in one line. SIGUSR1 logs the loop's tasks; SIGHUP and SIGPIPE are ignored.
///
/// `work` runs beside node::run(). Open Raft groups and keyspaces before its first co_await, so that the daemon is not
/// ready without them. Await node::caught_up() before you use an object. `work` may add metrics to
/// node_admin::metrics(). If it returns, the daemon goes on; if it throws, the daemon fails. A signal cancels it. Until
/// it has ended, the node keeps working, as in node::run(service). The node then hands its data over.
[[nodiscard]] int run_daemon(int argc, char** argv, daemon_options options,
                             const std::function<net::task<>(node&)>& work);

} // namespace phoenix::replication
