// Serves a registry of metrics to Prometheus, at http://ADDRESS/metrics.
//
//   const metrics_server serving(here, self.metrics(), net::endpoint::parse("127.0.0.1:9121"), cpus);
//
// prometheus-cpp runs the HTTP server on threads of its own. For each scrape, one of these threads asks the loop to
// collect the metrics. Formatting, compression and slow clients take no time from the loop. If the loop does not answer
// within two seconds, the reply has `phoenix_loop_responsive 0` instead of the registry's metrics.
//
// A silent client would occupy one of these threads. So the HTTP server listens on a loopback port, behind a scrape_gate.
#pragma once

#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/telemetry/registry.hpp>

#include <memory>

namespace resp {

/// The server must be created and destroyed on the loop's thread.
class metrics_server {
public:
    /// Throws std::runtime_error if `address` is not a TCP address, or if this build lacks prometheus-cpp.
    static void check(const phoenix::net::endpoint& address);

    /// `here` and `metrics` must outlive the server. The threads run on `cpus`, so that they need not share the CPU of a
    /// pinned loop. Throws like check(), and std::system_error if the address is not available.
    metrics_server(phoenix::net::loop& here, phoenix::replication::telemetry::registry& metrics,
                   const phoenix::net::endpoint& address, const phoenix::net::cpu_set& cpus);

    metrics_server(const metrics_server&) = delete;
    metrics_server& operator=(const metrics_server&) = delete;

    /// Ends the scrapes that wait for the loop, and joins the threads.
    ~metrics_server();

    /// The address, with the port that the kernel chose.
    [[nodiscard]] const phoenix::net::endpoint& local_endpoint() const noexcept { return address_; }

private:
    struct running;

    phoenix::net::endpoint address_;
    std::unique_ptr<running> running_;
};

} // namespace resp
