#include "admission.hpp"

#include "linger.hpp"

#include <string_view>
#include <utility>

#include <netinet/in.h>

namespace resp {

namespace {

net::task<> turn_away(client_stream& peer, std::string_view why) {
    co_await peer.write(why);
    co_await peer.shutdown_send();
    const std::uint64_t nothing = 0;
    co_await discard_input(peer, after_refusal, nothing);
}

} // namespace

bool is_local_client(const net::endpoint& address) noexcept {
    if (address.family() == net::address_family::v4) {
        return ntohl(reinterpret_cast<const sockaddr_in*>(address.data())->sin_addr.s_addr) >> 24 ==
               IN_LOOPBACKNET;
    }
    if (address.family() == net::address_family::v6) {
        const in6_addr& host = reinterpret_cast<const sockaddr_in6*>(address.data())->sin6_addr;
        return IN6_IS_ADDR_LOOPBACK(&host) ||
               (IN6_IS_ADDR_V4MAPPED(&host) && host.s6_addr[12] == IN_LOOPBACKNET);
    }
    return address.is_unix();
}

net::task<std::optional<client_stream>> admission::admit(net::stream socket, net::endpoint address,
                                                         const net::tls_context* tls) {
    net::loop& here = co_await net::this_loop();
    std::optional<client_stream> peer;
    if (tls == nullptr) {
        peer.emplace(std::move(socket));
    } else {
        const std::optional<net::semaphore::permit> permit = handshakes_.try_acquire();
        if (!permit) {
            ++tls_failures_;
            here.log(net::log_level::warning, "resp.server", "too_many_handshakes",
                     "refused client " + address.to_string() + ": " + std::to_string(handshakes_max_) +
                         " TLS handshakes are in progress already (--tls-max-handshakes)");
            co_return std::nullopt;
        }
        net::tls_stream secure = co_await net::tls_stream::accept(std::move(socket), *tls);
        peer.emplace(std::move(secure));
    }
    // This follows the handshake, since a client could not read an earlier error.
    const std::string refusal = refusal_for(address, here);
    if (refusal.empty()) {
        co_return peer;
    }
    run_.access().count_rejected_connection();
    co_await turn_away(*peer, refusal);
    co_return std::nullopt;
}

std::string admission::refusal_for(const net::endpoint& address, net::loop& here) {
    if (!is_local_client(address) && run_.access().refuses_remote_clients()) {
        here.log(net::log_level::warning, "resp.server", "protected_mode",
                 "refused client " + address.to_string() +
                     " in protected mode: give the default user a password, or use --protected-mode no");
        ++protected_refusals_;
        return "-" + std::string(protected_mode_error) + "\r\n";
    }
    if (run_.clients().size() >= clients_max_) {
        here.log(net::log_level::warning, "resp.server", "too_many_clients",
                 "refused a client: there are " + std::to_string(clients_max_) + " already");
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
    here.log(net::log_level::warning, "resp.server", "tls_failed:" + std::to_string(code.value()),
             "disconnecting client " + client + ": " + failure.what() + flag, {{"address", client}});
}

void admission::write_metrics(replication::telemetry::metric_writer& out) const {
    out.counter("phoenix_resp_refused_clients_total", "Clients refused because of the limit on clients.")
        .add(refused_clients_);
    out.counter("phoenix_resp_protected_refusals_total", "Clients refused by protected mode.")
        .add(protected_refusals_);
    out.counter("phoenix_resp_tls_failures_total",
                "Connections of clients that ended with a TLS error, or found no room for their handshake.")
        .add(tls_failures_);
}

} // namespace resp
