#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>

#include "transport/handshaker.hpp"
#include "transport/link_credentials.hpp"
#include "transport/rpc_protocol.hpp"
#include "transport/socket_transport.hpp"

#include <fmt/format.h>

#include <array>
#include <cstdint>
#include <cstring>
#include <exception>
#include <optional>
#include <utility>

namespace phoenix::replication {

namespace {

/// An admin client knows nothing of the cluster.
class no_view final : public cluster_view {
public:
    [[nodiscard]] std::uint64_t highest_incarnation(node_id /*node*/) const override { return 0; }

    [[nodiscard]] std::uint64_t kept_time() const override { return 0; }
};

[[nodiscard]] handshake_options identity_of(net::loop& owner, const admin_options& options) {
    std::array<std::byte, sizeof(std::uint64_t)> random{};
    owner.random_bytes(random);
    handshake_options who;
    who.self.node = node_id(codec::admin_node);
    std::memcpy(&who.self.incarnation, random.data(), random.size());
    who.cluster = options.cluster;
    who.secret = options.secret;
    who.compressions = 0;
    who.software = "phoenix admin client";
    who.security = options.security;
    who.validate("admin_options");
    return who;
}

} // namespace

struct admin_client::connection {
    connection(net::loop& owner, const admin_options& settings)
        : who(identity_of(owner, settings)), deadline(settings.deadline), credentials(credentials_of(who)),
          doorman(owner, who, options, view, counters, credentials.get()) {}

    const handshake_options who;
    const session_options options;
    const net::nanoseconds deadline;
    no_view view;
    const std::unique_ptr<link_credentials> credentials;
    mesh_counters counters;
    handshaker doorman;
    std::optional<frame_stream> frames;
    session_peer node;
    std::uint64_t last_call = 0;
};

admin_client::admin_client(net::loop& owner, admin_options options)
    : connection_(std::make_unique<connection>(owner, options)) {}

admin_client::admin_client(admin_client&&) noexcept = default;
admin_client& admin_client::operator=(admin_client&&) noexcept = default;

admin_client::~admin_client() {
    if (connection_ != nullptr && connection_->frames) {
        // No need to wait: `bye` fits into the transport's buffer, which is sent even after the transport is destroyed.
        const session_closed end(close_reason::leaving, "the admin client has its answers");
        static_cast<void>(connection_->frames->try_write(end.bye()));
    }
}

const crdt::replica_id& admin_client::node() const noexcept {
    return connection_->node.replica;
}

const codec::limits& admin_client::limits() const noexcept {
    return connection_->node.frames;
}

net::task<> admin_client::connect(net::endpoint where) {
    connection& own = *connection_;
    std::unique_ptr<transport> connected =
        co_await net::with_deadline(connect_socket(where, own.options.stream), own.deadline);
    own.frames.emplace(std::move(connected), own.who.frames);
    const handshaker::admission anyone;
    const greeting met = co_await own.doorman.greet(*own.frames, handshake::side::dialer, 0, anyone);
    if (met.failure) {
        std::rethrow_exception(met.failure);
    }
    own.node = *met.welcomed;
}

net::task<result<codec::rpc_body>> admin_client::call(std::string_view method, codec::rpc_body body,
                                                      output_handler output) {
    PHOENIX_ASSERT(connection_->frames, "an admin client is connected before it calls");
    // The node needs no timeout: the end of the connection cancels the call.
    const codec::rpc_request request{++connection_->last_call, std::string(method), {}, std::move(body)};
    codec::frame question;
    try {
        question = codec::encode(request, limits(), codec::lane::bulk);
    } catch (const std::system_error& e) {
        co_return result<>::rejected(errc::limit_exceeded, e.what());
    }
    codec::frame answer;
    if (output) {
        co_await connection_->frames->write(question);
        do {
            answer = co_await net::with_deadline(next_frame(), connection_->deadline);
            if (answer.kind() == codec::frame_kind::rpc_request) {
                co_await take_output(answer, output);
            }
        } while (answer.kind() != codec::frame_kind::rpc_reply);
    } else {
        answer = co_await ask(question, codec::frame_kind::rpc_reply);
    }
    const auto reply = codec::decode<codec::rpc_reply>(answer, limits());
    if (reply.id != request.id) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a reply to request {}, found one to {}", request.id, reply.id));
    }
    co_return result<codec::rpc_body>(status_of(reply), reply.body);
}

net::task<codec::frame> admin_client::ask(codec::frame question, codec::frame_kind expected) {
    PHOENIX_ASSERT(connection_->frames, "an admin client is connected before it asks");
    co_await connection_->frames->write(question);
    co_return co_await net::with_deadline(next_answer(expected), connection_->deadline);
}

net::task<> admin_client::take_output(const codec::frame& request, const output_handler& output) {
    const auto call = codec::decode<codec::rpc_request>(request, limits());
    if (call.method != detail::output_method) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a reply, found a call of '{}'", call.method));
    }
    const auto piece = codec::decode<codec::rpc_value>(call.body, limits());
    const std::string_view bytes(reinterpret_cast<const char*>(piece.value.data()), piece.value.size());
    co_await net::when_any(output(bytes), keep_alive());
    codec::rpc_reply taken;
    taken.id = call.id;
    taken.body = codec::encode(codec::rpc_value(), limits());
    taken.method = detail::output_method;
    const codec::frame reply = codec::encode(taken, limits(), codec::lane::bulk);
    co_await connection_->frames->write(reply);
}

net::task<> admin_client::keep_alive() {
    // Nobody answers the node's pings while the output is written, and the node closes a silent link.
    const net::nanoseconds pause = std::chrono::milliseconds(500);
    for (;;) {
        const auto slept = co_await net::as_result(net::sleep_for(pause));
        if (!slept) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(slept));
        }
        static_cast<void>(connection_->frames->try_write(codec::encode(codec::ping{0})));
    }
}

net::task<codec::frame> admin_client::next_answer(codec::frame_kind expected) {
    for (;;) {
        codec::frame frame = co_await next_frame();
        if (frame.kind() == expected) {
            co_return frame;
        }
    }
}

net::task<codec::frame> admin_client::next_frame() {
    frame_stream& frames = *connection_->frames;
    const std::optional<codec::received_frame> received = co_await frames.read();
    if (!received) {
        net::throw_error(net::errc::end_of_stream, "the node closed the connection");
    }
    codec::frame frame = received->share();
    if (frame.kind() == codec::frame_kind::bye) {
        throw session_closed(codec::decode<codec::bye>(frame.payload(), {}));
    }
    if (frame.kind() == codec::frame_kind::ping) {
        const auto ping = codec::decode<codec::ping>(frame.payload(), connection_->node.frames);
        const codec::frame answer = codec::encode(codec::pong{ping.token});
        co_await frames.write(answer);
    }
    co_return frame;
}

} // namespace phoenix::replication
