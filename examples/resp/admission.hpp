// Decides whether a new connection is served: the TLS handshake, protected mode, and the limit on clients.
//
//   admission entrance(run, options);
//   std::optional<client_stream> peer = co_await entrance.admit(std::move(socket), address, tls);
//
// Each refusal is logged and counted. Not thread-safe.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/replication/telemetry/registry.hpp>

#include "client_stream.hpp"
#include "server.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <system_error>

namespace resp {

/// True for a Unix socket and for the loopback addresses of IPv4 and IPv6, including mapped ones.
[[nodiscard]] bool is_local_client(const net::endpoint& address) noexcept;

class admission {
public:
    /// `run` must outlive this object.
    admission(executor& run, const server_options& options)
        : run_(run), clients_max_(options.clients_max), handshakes_max_(options.handshakes_max) {}

    /// Returns nothing if the client at `address` was refused. Otherwise, add it to the executor before the next wait,
    /// so that the limit on clients holds. `tls` is null for a plain connection. Throws the errors of the handshake.
    [[nodiscard]] net::task<std::optional<client_stream>> admit(net::stream socket, net::endpoint address,
                                                                const net::tls_context* tls);

    /// Logs and counts an error of net::tls_category().
    void report_tls_failure(const std::system_error& failure, const net::endpoint& address, net::loop& here);

    void write_metrics(replication::telemetry::metric_writer& out) const;

private:
    /// Returns the error for a client that cannot be served, or an empty text.
    [[nodiscard]] std::string refusal_for(const net::endpoint& address, net::loop& here);

    executor& run_;
    const std::size_t clients_max_;
    const std::size_t handshakes_max_;
    net::semaphore handshakes_{handshakes_max_};
    /// The number of clients that were refused because of `clients_max_`.
    std::uint64_t refused_clients_ = 0;
    std::uint64_t protected_refusals_ = 0;
    std::uint64_t tls_failures_ = 0;
};

} // namespace resp
