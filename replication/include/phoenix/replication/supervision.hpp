// The parts with which supervisors and operators watch a node: probes, metrics, the status page and systemd.
//
//   node_monitor monitor(loop, node);                        // adds the verdict to the node's metrics
//   const metrics_server server(monitor, net::endpoint::parse("127.0.0.1:9121"));
//   loop.run(net::when_any(net::until_signal(), node.run(), monitor.run()));
//
// run_daemon() (daemon.hpp) starts all of them. A service with its own main() takes those that it needs, and one with
// its own HTTP server leaves out metrics_server: docs/guides/writing-a-peer.md lists the paths. Link phoenix::daemon.
// Such a server sends /metrics as `text/plain; version=0.0.4`, /health as JSON, and the status page as HTML in UTF-8.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// Knows whether a node is ready, and how its cluster is. Adds the metrics that the shipped alerts and the dashboard
/// need beside the node's own: the verdict, the memory in use, the last backup, and the figures of the process.
///
/// Requests and scrapes share at most one check of the cluster a second, and nothing is checked while nobody asks. A
/// scrape cannot wait for other nodes, so it gets the last verdict, and causes the next. Use a monitor only on the
/// loop's thread, and only one for each node.
class node_monitor {
public:
    /// Both arguments must outlive the monitor. Blocks to read one small file in node_options::directory.
    node_monitor(net::loop& owner, node& watched);

    node_monitor(const node_monitor&) = delete;
    node_monitor& operator=(const node_monitor&) = delete;
    ~node_monitor();

    /// Makes the checks, until it is cancelled. Open the node's Raft groups first, and run it beside node::run().
    [[nodiscard]] net::task<> run();

    /// Returns the reason why the node should get no requests, as for GET /readyz; an empty text if it is ready.
    [[nodiscard]] std::string obstacle();

    /// Adds the program's own condition: obstacle() returns the result of `find` if the node itself is ready.
    void set_own_obstacle(std::function<std::string()> find) { find_own_obstacle_ = std::move(find); }

    /// True once the node has caught up, and has its votes again (node_admin::until_rejoined). It is not ready before,
    /// since operators replace the next node as soon as this one is.
    [[nodiscard]] bool has_rejoined() const noexcept { return has_rejoined_; }

    /// Passes to_json(cluster_health) to `done`, as for GET /health: at once if the last verdict is less than a second
    /// old, and otherwise after the next check, which takes up to two seconds.
    void ask_health(std::function<void(const std::string& json)> done);

private:
    friend class metrics_server;

    [[nodiscard]] net::task<> check_when_wanted();
    [[nodiscard]] net::task<> rejoin();
    [[nodiscard]] net::task<> store_backup_times();
    [[nodiscard]] bool is_younger_than(net::nanoseconds age) const noexcept;
    void write_metrics(telemetry::metric_writer& out);
    void write_verdict(telemetry::metric_writer& out);
    static void write_responsive(telemetry::metric_writer& out, bool is_responsive);

    net::loop& loop_;
    node& node_;
    const net::wall_time started_ = loop_.wall_now();
    readiness_probe readiness_{loop_, node_};
    bool has_rejoined_ = false;
    std::function<std::string()> find_own_obstacle_;
    std::optional<cluster_health> latest_;
    /// `latest_` as JSON, and the time at which its check ended.
    std::string json_;
    net::monotonic_time checked_{};
    net::event is_wanted_;
    std::vector<std::function<void(const std::string&)>> waiting_;
    /// The start of the last complete backup that this node has delivered, in microseconds since 1970; 0 if none.
    std::uint64_t last_backup_ = 0;
    net::event has_new_backup_;
    const telemetry::registration collector_;
};

/// Serves /metrics, /livez, /readyz, /health and the status page over HTTP, without authentication.
///
/// The server has a thread and a loop of its own, so formatting, compression and slow clients take no time from the
/// node's loop. If that does not answer within two seconds, a scrape gets only `phoenix_loop_responsive 0`, and both
/// probes fail. Create and destroy the server on the thread of the node's loop.
class metrics_server {
public:
    /// `monitor` must outlive the server. The thread runs on `cpus`, so that it need not share the CPU of a pinned
    /// loop. Throws errc::invalid_options unless `address` is an IP address, and std::system_error if it is in use.
    metrics_server(node_monitor& monitor, const net::endpoint& address,
                   const net::cpu_set& cpus = net::cpu_set::of_this_thread());

    metrics_server(const metrics_server&) = delete;
    metrics_server& operator=(const metrics_server&) = delete;

    /// Closes all connections, and joins the thread.
    ~metrics_server();

    /// The address, with the port that the kernel chose.
    [[nodiscard]] const net::endpoint& local_endpoint() const noexcept { return address_; }

private:
    class running;

    net::endpoint address_;
    std::unique_ptr<running> running_;
};

struct web_page {
    /// UTF-8. Valid as long as the program runs.
    std::string_view html;
    /// The value of the header Content-Security-Policy. It allows only the page's own style and script.
    std::string content_security_policy;
};

/// Returns the status page. It holds no data: its script polls `health`, relative to the page's address.
[[nodiscard]] web_page status_page();

/// Reports to systemd, in the protocol of sd_notify(3): the status and a sign of life about once a second, and
/// STOPPING=1 when the task is cancelled. `obstacle` returns the reason why the process is not ready, or an empty text.
/// Until READY=1 is sent, each report extends the timeout of the start. Returns at once if NOTIFY_SOCKET is not set.
[[nodiscard]] net::task<> notify_systemd(std::function<std::string()> obstacle);

/// Makes SIGSEGV, SIGBUS, SIGABRT, SIGFPE, SIGILL and std::terminate() write a report to standard error: `program`, the
/// node, the signal and a backtrace, but no keys or values. The exit status and the core dump stay as they were. Does
/// nothing in a program with a sanitizer, which has its own reports.
///
/// Call this once, on the loop's thread: only that thread gets a stack for reporting a stack overflow. Throws
/// std::system_error.
void report_crashes(std::string_view program, node_id node);

} // namespace phoenix::replication
