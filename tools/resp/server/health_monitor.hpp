// Shares the verdict on the cluster among HTTP requests and scrapes, so that they cause at most one check a second.
//
//   health_monitor monitor(here, node);                      // adds the gauges to the node's metrics
//   children.spawn(monitor.run());
//   monitor.ask([](const std::string& json) { ... });
//
// Nothing is checked while nobody asks. A scrape cannot wait for other nodes, so it gets the last verdict, and causes
// the next. Use the monitor only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/health.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace resp {

class health_monitor {
public:
    using callback = std::function<void(const std::string& json)>;

    /// Both arguments must outlive the monitor.
    health_monitor(phoenix::net::loop& here, phoenix::replication::node& node);

    health_monitor(const health_monitor&) = delete;
    health_monitor& operator=(const health_monitor&) = delete;

    /// Makes the checks, until it is cancelled.
    [[nodiscard]] phoenix::net::task<> run();

    /// Passes the verdict to `done`: at once if it is less than a second old, otherwise after the next check.
    void ask(callback done);

private:
    [[nodiscard]] bool is_younger_than(phoenix::net::nanoseconds age) const noexcept;
    void write_metrics(phoenix::replication::telemetry::metric_writer& out);

    phoenix::net::loop& loop_;
    phoenix::replication::node& node_;
    std::optional<phoenix::replication::cluster_health> latest_;
    /// `latest_` as JSON, and the time at which its check ended.
    std::string json_;
    phoenix::net::monotonic_time checked_{};
    phoenix::net::event is_wanted_;
    std::vector<callback> waiting_;
    phoenix::replication::telemetry::registration gauges_;
};

} // namespace resp
