#include "transport/command_link.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/replication/error.hpp>

#include "transport/socket_transport.hpp"

#include <fmt/format.h>

#include <exception>
#include <span>
#include <utility>

namespace phoenix::replication {

command_link::command_link(net::loop& owner, handshake_options who, net::nanoseconds deadline)
    : who_(std::move(who)), deadline_(deadline), credentials_(credentials_of(who_)),
      handshakes_(owner, who_, options_, *this, counters_, credentials_.get()) {
    // All admin clients have the same id, so a node tells them apart by this number.
    owner.random_bytes(std::as_writable_bytes(std::span(&who_.self.incarnation, 1)));
    who_.compressions = 0;
}

command_link::~command_link() {
    if (frames_) {
        // No need to wait: `bye` fits into the transport's buffer, which is sent even after the transport is destroyed.
        const session_closed end(close_reason::leaving, "the admin client has its answers");
        static_cast<void>(frames_->try_write(end.bye()));
    }
}

net::task<> command_link::connect(net::endpoint where, std::size_t secret) {
    std::unique_ptr<transport> connected =
        co_await net::with_deadline(connect_socket(where, options_.stream), deadline_);
    local_ = connected->plain_socket()->local_endpoint();
    frames_.emplace(std::move(connected), who_.frames);
    const greeting met = co_await handshakes_.greet(*frames_, handshake::side::dialer, secret, {});
    if (met.failure) {
        std::rethrow_exception(met.failure);
    }
    node_ = *met.welcomed;
}

net::task<result<codec::rpc_body>> command_link::call(std::string_view method, codec::rpc_body body,
                                                      request_handler serve) {
    PHOENIX_ASSERT(frames_, "an admin client is connected before it calls");
    // The node needs no timeout: the end of the connection cancels the call.
    const codec::rpc_request request{++last_call_, std::string(method), {}, std::move(body)};
    codec::frame question;
    try {
        question = codec::encode(request, node_.frames, codec::lane::bulk);
    } catch (const std::system_error& e) {
        co_return result<>::rejected(errc::limit_exceeded, e.what());
    }
    codec::frame answer;
    if (serve) {
        co_await frames_->write(question);
        do {
            answer = co_await net::with_deadline(next_frame(), deadline_);
            if (answer.kind() == codec::frame_kind::rpc_request) {
                co_await serve(answer);
            }
        } while (answer.kind() != codec::frame_kind::rpc_reply);
    } else {
        answer = co_await ask(question, codec::frame_kind::rpc_reply);
    }
    const auto reply = codec::decode<codec::rpc_reply>(answer, node_.frames);
    if (reply.id != request.id) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a reply to request {}, found one to {}", request.id, reply.id));
    }
    co_return result<codec::rpc_body>(status_of(reply), reply.body);
}

net::task<codec::frame> command_link::ask(codec::frame question, codec::frame_kind expected) {
    PHOENIX_ASSERT(frames_, "an admin client is connected before it asks");
    co_await frames_->write(question);
    co_return co_await net::with_deadline(next_answer(expected), deadline_);
}

net::task<codec::frame> command_link::next_answer(codec::frame_kind expected) {
    for (;;) {
        codec::frame frame = co_await next_frame();
        if (frame.kind() == expected) {
            co_return frame;
        }
    }
}

net::task<codec::frame> command_link::next_frame() {
    const std::optional<codec::received_frame> received = co_await frames_->read();
    if (!received) {
        net::throw_error(net::errc::end_of_stream, "the node closed the connection");
    }
    codec::frame frame = received->share();
    if (frame.kind() == codec::frame_kind::bye) {
        throw session_closed(codec::decode<codec::bye>(frame.payload(), {}));
    }
    if (frame.kind() == codec::frame_kind::ping) {
        const auto ping = codec::decode<codec::ping>(frame.payload(), node_.frames);
        const codec::frame answer = codec::encode(codec::pong{ping.token});
        co_await frames_->write(answer);
    }
    co_return frame;
}

} // namespace phoenix::replication
