#include "transport/session_acceptor.hpp"

#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>

#include "transport/session_constants.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <utility>

namespace phoenix::replication {

void session_acceptor::listen(const net::endpoint& local) {
    state_.address.add_listener(
        listeners_.emplace_back(state_.loop, local, state_.options.stream).local_endpoint());
}

std::vector<net::endpoint> session_acceptor::local_endpoints() const {
    std::vector<net::endpoint> all;
    for (const transport_listener& each : listeners_) {
        all.push_back(each.local_endpoint());
    }
    return all;
}

bool session_acceptor::is_local(const net::endpoint& source, const net::endpoint& target) const {
    if (!target.is_ip()) {
        return true;
    }
    // For a target on the same machine, the kernel chooses that address or the loopback address as the source.
    const net::endpoint from = source.with_port(0);
    const bool is_on_machine = from == target.with_port(0) || from == net::endpoint::loopback_v4(0) ||
                               from == net::endpoint::loopback_v6(0);
    return std::ranges::any_of(local_endpoints(), [&](const net::endpoint& each) {
        return each == target || (is_on_machine && each.port() == target.port());
    });
}

void session_acceptor::run_in(net::scope& children) {
    for (transport_listener& each : listeners_) {
        children.spawn(each.serve(
            [this](std::unique_ptr<transport> connection) { return accept(std::move(connection)); }));
    }
}

net::task<> session_acceptor::accept(std::unique_ptr<transport> connection) {
    ++state_.counters.accepted;
    const std::string address = connection->peer_address();
    frame_stream frames(std::move(connection), state_.who.frames);
    const link_route route{handshake::side::acceptor, address};
    const greeting met = co_await host_.open(frames, route, 0);
    if (met.failure && !met.refusal) {
        log_failure(met, frames.connection(), address);
    }
    if (met.refusal) {
        record_refusal(met, address);
    }
}

void session_acceptor::log_failure(const greeting& met, const transport& connection,
                                   const std::string& address) {
    const std::string why = net::message_of(met.failure);
    const std::string text = fmt::format("no session with {}: {}", address, why);
    const auto error = failure_as<std::system_error>(met.failure);
    const bool is_timeout = error && error->code() == net::errc::timed_out;
    if (connection.received_bytes() == 0 && !is_timeout) {
        // Health checks open a connection and close it without sending anything.
        state_.loop.log(net::log_level::debug, session_component, "connection_silent", text,
                        {{"node", state_.who.self.node}, {"address", address}});
        return;
    }
    ++state_.counters.refused;
    if (connection.is_open()) {
        state_.loop.log(net::log_level::warning, session_component, "handshake_failed", text,
                        {{"node", state_.who.self.node}, {"address", address}, {"reason", why}});
    }
}

void session_acceptor::record_refusal(const greeting& met, const std::string& address) {
    const handshake_refused& refusal = met.refusal.value();
    const std::string text = fmt::format("no session with {}: {}", address, refusal.what());
    if (met.is_self || met.is_duplicate()) {
        state_.loop.log(net::log_level::debug, session_component, "link_duplicate", text,
                        {{"node", state_.who.self.node}, {"address", address}, {"reason", refusal.what()}});
        return;
    }
    ++state_.counters.refused;
    bool is_new = true;
    if (met.peer.node != 0) {
        is_new = state_.refusals.add({met.peer.node, address, refusal.what(), state_.loop.wall_now()},
                                     refusal.reason(), met.is_proven);
    } else if (refusal.reason() == close_reason::tls_failed ||
               refusal.reason() == close_reason::unprotected) {
        // TLS fails before the peer names itself. Such peers share one row, so each refusal may be new.
        state_.refusals.add({0, address, refusal.what(), state_.loop.wall_now()}, refusal.reason(), false);
    }
    const std::string reason = to_string(refusal.reason());
    // The log limits the messages per key. Each reason has its own key, so one reason cannot crowd out the others.
    state_.loop.log(
        is_new ? net::log_level::warning : net::log_level::debug, session_component, "link_refused:" + reason,
        text,
        {{"node", state_.who.self.node}, {"peer", met.peer.node}, {"address", address}, {"reason", reason}});
    state_.check_fenced(refusal);
}

} // namespace phoenix::replication
