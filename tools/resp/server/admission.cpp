#include <resp/server/admission.hpp>

#include <phoenix/net/event.hpp>
#include <phoenix/net/when_any.hpp>

#include <fmt/format.h>

#include <utility>

namespace resp {

net::task<std::optional<net::any_stream>> admission::admit(net::stream socket, net::endpoint address,
                                                           const net::tls_context* tls) {
    net::loop& here = co_await net::this_loop();
    std::optional<net::any_stream> peer;
    if (tls == nullptr) {
        peer.emplace(std::move(socket));
    } else {
        peer = co_await shake_hands(std::move(socket), address, tls);
    }
    if (!peer) {
        co_return std::nullopt;
    }
    // This follows the handshake, since a client could not read an earlier error.
    const std::string refusal = try_to_admit(address, here);
    if (refusal.empty()) {
        co_return peer;
    }
    run_.access().count_rejected_connection();
    co_await peer->write(refusal);
    co_await peer->close();
    co_return std::nullopt;
}

net::task<std::optional<net::any_stream>> admission::shake_hands(net::stream socket, net::endpoint address,
                                                                 const net::tls_context* tls) {
    net::loop& here = co_await net::this_loop();
    const client_source source(address);
    if (handshakes_.size() >= handshakes_max_ && !handshakes_.evict_for(source, here.now())) {
        ++tls_failures_;
        here.log(
            net::log_level::warning, "resp.server", "too_many_handshakes",
            fmt::format("refused client {}: {} TLS handshakes are in progress already (--tls-max-handshakes)",
                        address.to_string(), handshakes_max_));
        co_return std::nullopt;
    }
    net::event evicted;
    const waiting_room::seat taken(handshakes_, source, here.now(), [&evicted] { evicted.set(); });
    auto first = co_await net::when_any(net::tls_stream::accept(std::move(socket), *tls), evicted.wait());
    if (first.index() != 0) {
        report_eviction("TLS handshake", address, here);
        co_return std::nullopt;
    }
    co_return net::any_stream(std::move(std::get<0>(first)));
}

std::string admission::try_to_admit(const net::endpoint& address, net::loop& here) {
    if (!replication::detail::is_local_client(address) && run_.access().refuses_remote_clients()) {
        here.log(net::log_level::warning, "resp.server", "protected_mode",
                 "refused client " + address.to_string() +
                     " in protected mode: use --requirepass-file, or --protected-mode no");
        ++protected_refusals_;
        return fmt::format("-{}\r\n", protected_mode_error);
    }
    if (run_.clients().size() >= clients_max_ &&
        !unauthenticated_.evict_for(client_source(address), here.now())) {
        here.log(net::log_level::warning, "resp.server", "too_many_clients",
                 fmt::format("refused a client: there are {} already", clients_max_));
        ++refused_clients_;
        return "-ERR max number of clients reached\r\n";
    }
    return {};
}

void admission::report_tls_failure(const std::system_error& failure, const net::endpoint& address,
                                   net::loop& here) {
    ++tls_failures_;
    const std::error_code& code = failure.code();
    const char* const flag = code == net::tls_errc::certificate_missing   ? " (--tls-auth-clients)"
                             : code == net::tls_errc::unsupported_version ? " (--tls-protocols)"
                                                                          : "";
    const std::string client = address.to_string();
    // Each cause has a rate limit of its own, so that a flood of one kind hides no other.
    here.log(net::log_level::warning, "resp.server", fmt::format("tls_failed:{}", code.value()),
             fmt::format("disconnecting client {}: {}{}", client, failure.what(), flag),
             {{"address", client}});
}

void admission::report_eviction(std::string_view missing, const net::endpoint& address, net::loop& here) {
    ++evicted_clients_;
    const std::string client = address.to_string();
    here.log(net::log_level::warning, "resp.server", "client_evicted",
             fmt::format("disconnecting client {} to make room for another: it has not completed its {}",
                         client, missing),
             {{"address", client}});
}

void admission::write_metrics(replication::telemetry::metric_writer& out) const {
    out.counter("phoenix_resp_refused_clients_total", "Clients refused because of the limit on clients.")
        .add(refused_clients_);
    out.counter("phoenix_resp_evicted_clients_total",
                "Connections that were closed before their handshake or login, to make room for others.")
        .add(evicted_clients_);
    out.counter("phoenix_resp_protected_refusals_total", "Clients refused by protected mode.")
        .add(protected_refusals_);
    out.counter("phoenix_resp_tls_failures_total",
                "Connections of clients that ended with a TLS error, or found no room for their handshake.")
        .add(tls_failures_);
}

} // namespace resp
