// Serves Redis clients, each in a coroutine of its own.
//
//   co_await serve_clients(doors, run, node, {});     // until it is stopped, or all listeners are closed
//
// A client may send many requests before it reads a reply. Its replies are queued, up to the limits in server_options.
#pragma once

#include <phoenix/net/listener.hpp>
#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/replication/node.hpp>

#include <resp/commands/executor.hpp>
#include <resp/consensus/raft_frontend.hpp>
#include <resp/placed/placed_keys.hpp>
#include <resp/protocol/protocol.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <span>

namespace resp {

struct server_options {
    /// Maximum number of clients. A further one evicts a client that has never logged in, or receives an error.
    std::size_t clients_max = 10'000;
    /// Maximum size of the replies that wait to be sent to one client. Beyond this, the client is disconnected.
    std::size_t backlog_bytes_max = 256UL * 1024 * 1024;
    /// The same limit for all clients together. Beyond this, the client with the largest backlog is disconnected.
    std::size_t total_backlog_bytes_max = 1024UL * 1024 * 1024;
    /// A subscriber is disconnected when a message makes its backlog exceed this size.
    std::size_t subscriber_backlog_bytes_max = 32UL * 1024 * 1024;
    /// Maximum size of all large incomplete requests and MULTI blocks. One client at a time may exceed it, while
    /// the others wait (request_pool.hpp).
    std::size_t total_request_bytes_max = 1024UL * 1024 * 1024;
    /// A grace period after the server starts. During this period, a loading peer delays requests instead of refusing
    /// them with -LOADING. Meant for a peer that was started without addresses of other peers. Such a peer finishes
    /// loading after a few seconds, or once another peer has connected and sent its data.
    net::nanoseconds opening_max{0};
    /// Idle timeout for a client whose last request arrived while this peer was loading. Such a client has probably
    /// moved on to another peer. 0 disables the timeout.
    net::nanoseconds refused_silence_max = std::chrono::seconds(300);
    /// A client's requests wait while its backlog exceeds a sixteenth of its limit. However, a client may read nothing
    /// until it has sent all its requests. So the wait ends once no part of the backlog has been sent for this long.
    net::nanoseconds reading_pause_max = std::chrono::seconds(1);
    /// If true, the reply to a write is sent only once the write is durable. Requires node_options::directory.
    bool commits_writes = false;
    request_limits requests;
    /// Maximum number of TLS handshakes in progress. A further connection evicts one of them, or is closed at once.
    std::size_t handshakes_max = 1024;
};

/// Listeners whose clients speak TLS.
struct tls_doors {
    std::span<net::listener> doors = {};
    /// May be null if there are no doors.
    const net::tls_context* context = nullptr;
};

/// Returns listener options for TCP keepalive. A client that is silent for `keepalive` is probed, and is disconnected
/// if it does not answer for another `keepalive`. A client that reads no reply for twice `keepalive` is also
/// disconnected. 0 disables both checks.
[[nodiscard]] net::listener_options client_listener_options(std::chrono::seconds keepalive);

/// Serves clients until the task is stopped or all `doors` are closed. All arguments must outlive the task. If
/// `consensus` is null, requests on consensus keys are refused. `placed` is needed if `run` has placed prefixes.
[[nodiscard]] net::task<> serve_clients(std::span<net::listener> doors, executor& run,
                                        replication::node& node, server_options options,
                                        raft_frontend* consensus = nullptr, tls_doors secure = {},
                                        const placed_keys* placed = nullptr);

} // namespace resp
