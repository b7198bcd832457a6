// Serves a registry of metrics to Prometheus, at http://ADDRESS/metrics, the probes /livez and /readyz, and /health.
//
//   const metrics_server serving(here, node.admin().metrics(), obstacle, health, address, cpus);
//
// The server has a thread and a loop of its own. For each scrape, it asks the program's loop to collect the metrics.
// Formatting, compression and slow clients take no time from that loop. If it does not answer within two seconds, the
// reply has `phoenix_loop_responsive 0` instead of the registry's metrics, and both probes fail.
#pragma once

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <functional>
#include <memory>
#include <string>

namespace resp {

class health_monitor;

/// The server must be created and destroyed on the loop's thread.
class metrics_server {
public:
    /// Throws std::runtime_error if `address` is not a TCP address.
    static void check(const phoenix::net::endpoint& address);

    /// The references must outlive the server. The thread runs on `cpus`, so that it need not share the CPU of a
    /// pinned loop. Throws like check(), and std::system_error if the address is not available.
    /// `obstacle` is called on `here`. It returns the reason why the program is not ready, or an empty text.
    metrics_server(phoenix::net::loop& here, phoenix::replication::telemetry::registry& metrics,
                   std::function<std::string()> obstacle, health_monitor& health,
                   const phoenix::net::endpoint& address, const phoenix::net::cpu_set& cpus);

    metrics_server(const metrics_server&) = delete;
    metrics_server& operator=(const metrics_server&) = delete;

    /// Closes all connections, and joins the thread.
    ~metrics_server();

    /// The address, with the port that the kernel chose.
    [[nodiscard]] const phoenix::net::endpoint& local_endpoint() const noexcept { return address_; }

private:
    class running;

    phoenix::net::endpoint address_;
    std::unique_ptr<running> running_;
};

} // namespace resp
