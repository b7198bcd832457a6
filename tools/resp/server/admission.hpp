// Decides whether a new connection is served: the TLS handshake, protected mode, and the limit on clients.
//
//   admission entrance(run, options);
//   std::optional<net::any_stream> peer = co_await entrance.admit(std::move(socket), address, tls);
//
// If a limit is reached, a connection that has not completed its handshake or its login gives way to the new one. Each
// refusal and eviction is logged and counted. Not thread-safe.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/tls/any_stream.hpp>
#include <phoenix/replication/detail/waiting_room.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <resp/login/login_throttle.hpp>
#include <resp/server/server.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>

namespace resp {

namespace net = phoenix::net;

using phoenix::replication::detail::waiting_room;

class admission {
public:
    /// See waiting_room.
    static constexpr std::chrono::seconds grace{2};
    static_assert(grace > login_throttle::delay);

    /// `run` must outlive this object.
    admission(executor& run, const server_options& options)
        : run_(run), clients_max_(options.clients_max), handshakes_max_(options.handshakes_max) {}

    /// Returns nothing if the client at `address` was refused. Otherwise, add it to the executor before the next wait,
    /// so that the limit on clients holds. `tls` is null for a plain connection. Throws the errors of the handshake.
    [[nodiscard]] net::task<std::optional<net::any_stream>> admit(net::stream socket, net::endpoint address,
                                                                  const net::tls_context* tls);

    /// An admitted client must have a seat here until its first login.
    [[nodiscard]] waiting_room& unauthenticated() noexcept { return unauthenticated_; }

    /// Logs and counts an error of net::tls_category().
    void report_tls_failure(const std::system_error& failure, const net::endpoint& address, net::loop& here);

    /// Logs and counts an eviction. `missing` is the step that the client has not completed.
    void report_eviction(std::string_view missing, const net::endpoint& address, net::loop& here);

    void write_metrics(replication::telemetry::metric_writer& out) const;

private:
    /// Returns nothing if there is no room for the handshake, or if it is evicted.
    [[nodiscard]] net::task<std::optional<net::any_stream>>
    shake_hands(net::stream socket, net::endpoint address, const net::tls_context* tls);
    /// Makes room for a client. Returns the error for one that cannot be served, or an empty text.
    [[nodiscard]] std::string try_to_admit(const net::endpoint& address, net::loop& here);

    executor& run_;
    const std::size_t clients_max_;
    const std::size_t handshakes_max_;
    waiting_room handshakes_{grace};
    waiting_room unauthenticated_{grace};
    /// The number of clients that were refused because of `clients_max_`.
    std::uint64_t refused_clients_ = 0;
    std::uint64_t evicted_clients_ = 0;
    std::uint64_t protected_refusals_ = 0;
    std::uint64_t tls_failures_ = 0;
};

} // namespace resp
