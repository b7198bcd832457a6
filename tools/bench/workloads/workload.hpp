// A workload: the messages that phoenix-bench exchanges and measures. To add a workload, define a `workload`,
// and add it to the list of a `program`.
//
// The client runs drive(), and the server runs answer() at the same time. Both are cancelled when the test ends. They
// use the recorder `seen` to count completed messages, latencies and traffic. A message counts only once it has arrived.
// The client passes each worker's schedule to recorder::track(), so that messages that never arrive are measured, too.
// A workload needs no timeouts: the client ends a test that makes no progress (client.hpp).
#pragma once

#include <phoenix/net/channel.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/task.hpp>

#include <bench/runner/far_side.hpp>
#include <bench/runner/plan.hpp>
#include <bench/runner/recorder.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::bench {

struct client_run {
    net::loop& here;
    const plan& wanted;
    far_side& server;
    recorder& seen;
    /// Describes the difference of the two machines' clocks, if the workload depends on it.
    boost::json::object clock = {};
    /// Number of connections or writers that are ready for their first message. The measurement starts when this
    /// number reaches plan::parallel.
    std::uint64_t ready = 0;

    [[nodiscard]] bool is_ready() const noexcept { return ready == wanted.parallel; }

    /// The current time. Unlike loop::now(), reads the clock on each call.
    [[nodiscard]] net::monotonic_time now() const noexcept { return here.backend().now(); }
};

struct server_run {
    net::loop& here;
    const plan& wanted;
    recorder& seen;
    /// The connections that the client opens with far_side::connect(). Keep them outside the scope that runs a node: if
    /// a workload fails, the client asks for the reason as soon as they close.
    net::channel<net::stream>& connections;
    /// The address at which the server accepts clients. Workloads with a listener of their own use the next port.
    net::endpoint listens;
    /// A random token that only the two sides of this test know. Their nodes authenticate each other with it.
    std::string secret;
    /// The certificate of the server's node, for clients that ask for TLS.
    const net::tls_credentials& credentials;
};

/// Connects to a phoenix-bench server.
[[nodiscard]] net::task<std::unique_ptr<far_side>> reach_bench_server(const plan* wanted,
                                                                      std::string address);

struct workload {
    std::string_view name;
    std::string_view summary;
    /// The plural noun for the messages, such as "round trips".
    std::string_view unit;
    /// The noun for a worker, such as "writer". A test has `plan::parallel` workers.
    std::string_view worker = "connection";
    /// Sentences for the output that name any departure from default settings or random values.
    std::string_view remark = {};
    std::uint64_t default_bytes = 64;
    double default_omit_s = 1;
    bool has_latency = true;
    /// True if objects arrive in groups, as when a new node receives all objects. Each interval is then extended until
    /// the current group has arrived, which can take seconds.
    bool receives_objects = false;
    std::uint64_t parallel_max = 10'000;
    std::uint16_t default_port = 7801;
    net::task<> (*drive)(client_run* run) = nullptr;
    /// Null if `reach` connects to another kind of server.
    net::task<> (*answer)(server_run* run) = nullptr;
    decltype(&reach_bench_server) reach = &reach_bench_server;
};

/// Runs plan::parallel workers, which are numbered from 0.
[[nodiscard]] net::task<> run_workers(net::scope& children, client_run* run,
                                      net::task<> (*worker)(client_run*, std::uint64_t));

/// Waits until the next message of a worker is due, and records its lateness. Only for workers that finish each message
/// before they begin the next one.
[[nodiscard]] net::task<> until_due(schedule* times, recorder* seen);

/// Runs `handler` for each connection that the client opens.
[[nodiscard]] net::task<> serve_connections(net::scope& children, server_run* run,
                                            net::task<> (*handler)(server_run*, net::stream));

/// The workloads that replicate objects of plan::type.
extern const workload delta_workload, cluster_workload, join_workload, converge_workload, repair_workload,
    durable_workload;

} // namespace phoenix::bench
