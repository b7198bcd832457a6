#include "transport/session_opener.hpp"

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/stream.hpp>

#include "transport/socket_transport.hpp"

#include <fmt/format.h>

#include <chrono>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] std::string connect_failure(const std::exception_ptr& failure, net::nanoseconds deadline) {
    const auto error = failure_as<std::system_error>(failure);
    if (error && error->code() == net::errc::timed_out) {
        return fmt::format("no connection within {} ms", deadline / std::chrono::milliseconds(1));
    }
    return net::message_of(failure);
}

} // namespace

net::task<dial_result> session_opener::connect(net::endpoint where, net::nanoseconds deadline,
                                               node_id expected) {
    for (std::size_t secret = 0;; ++secret) {
        const dial_result result = co_await connect_with(where, deadline, expected, secret);
        // While the cluster rotates its secret, the peer may have a different one, so all fallbacks are tried in turn.
        if (result.refusal != close_reason::wrong_proof || secret >= state_.who.secret_fallbacks.size()) {
            co_return result;
        }
    }
}

net::task<dial_result> session_opener::connect_with(net::endpoint where, net::nanoseconds deadline,
                                                    node_id expected, std::size_t secret) {
    std::unique_ptr<transport> connection;
    net::endpoint source;
    try {
        connection = co_await net::with_deadline(connect_socket(where, state_.options.stream), deadline);
        source = connection->plain_socket()->local_endpoint();
    } catch (...) {
        if (net::loop::is_cancellation(std::current_exception())) {
            throw;
        }
        dial_result failed;
        failed.failure = connect_failure(std::current_exception(), deadline);
        co_return failed;
    }
    ++state_.counters.dialled;
    frame_stream frames(std::move(connection), state_.who.frames);
    const link_route route{handshake::side::dialer, where.to_string(), expected};
    const greeting met = co_await host_.open(frames, route, secret);
    dial_result result = conclude(met, route);
    result.is_local = result.is_self && acceptor_.is_local(source, where);
    co_return result;
}

dial_result session_opener::conclude(const greeting& met, const link_route& route) {
    if (met.refusal) {
        state_.check_fenced(*met.refusal);
    }
    // A member's former address may belong to another cluster by now.
    if (met.is_mismatch && route.expected == 0) {
        state_.handler.mismatched(met, route.address);
    }
    dial_result result;
    result.is_self = met.is_self;
    if (met.is_proven) {
        result.peer = met.peer;
    }
    if (result.is_self || (state_.sessions.has_direct(result.peer) && route.expected == 0)) {
        return result;
    }
    if (met.refusal) {
        result.refusal = met.refusal->reason();
        result.failure = met.refusal->what();
        result.is_duplicate = met.is_duplicate();
    } else if (met.failure) {
        result.failure = net::message_of(met.failure);
    }
    if (!result.failure.empty() && !result.is_duplicate) {
        ++state_.counters.refused;
    }
    return result;
}

} // namespace phoenix::replication
