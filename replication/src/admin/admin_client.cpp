#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/result.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/detail/admin_commands.hpp>
#include <phoenix/replication/error.hpp>
#include <phoenix/replication/inspection.hpp>

#include "transport/command_link.hpp"

#include <fmt/format.h>

#include <utility>

namespace phoenix::replication {

namespace {

[[nodiscard]] handshake_options identity_of(const admin_options& options) {
    handshake_options who;
    who.self = {node_id(codec::admin_node), 1};
    who.cluster = options.cluster;
    who.secret = options.secret;
    who.software = "phoenix admin client";
    who.security = options.security;
    who.validate("admin_options");
    return who;
}

[[nodiscard]] net::task<> keep_alive(command_link* link) {
    // Nobody answers the node's pings while the output is written, and the node closes a silent link.
    const net::nanoseconds pause = std::chrono::milliseconds(500);
    for (;;) {
        const auto slept = co_await net::as_result(net::sleep_for(pause));
        if (!slept) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(slept));
        }
        static_cast<void>(link->frames().try_write(codec::encode(codec::ping{0})));
    }
}

[[nodiscard]] net::task<> take_output(command_link* link, const admin_client::output_handler& output,
                                      const codec::frame& request) {
    const codec::limits& limits = link->node().frames;
    const auto call = codec::decode<codec::rpc_request>(request, limits);
    if (call.method != detail::output_method) {
        throw_error(errc::protocol_violation,
                    fmt::format("expected a reply, found a call of '{}'", call.method));
    }
    const auto piece = codec::decode<codec::rpc_value>(call.body, limits);
    const std::string_view bytes(reinterpret_cast<const char*>(piece.value.data()), piece.value.size());
    co_await net::when_any(output(bytes), keep_alive(link));
    codec::rpc_reply taken;
    taken.id = call.id;
    taken.body = codec::encode(codec::rpc_value(), limits);
    taken.method = detail::output_method;
    const codec::frame reply = codec::encode(taken, limits, codec::lane::bulk);
    co_await link->frames().write(reply);
}

} // namespace

admin_client::admin_client(net::loop& owner, admin_options options)
    : link_(std::make_unique<command_link>(owner, identity_of(options), options.deadline)) {}

admin_client::admin_client(admin_client&&) noexcept = default;
admin_client& admin_client::operator=(admin_client&&) noexcept = default;
admin_client::~admin_client() = default;

const crdt::replica_id& admin_client::node() const noexcept {
    return link_->node().replica;
}

const codec::limits& admin_client::limits() const noexcept {
    return link_->node().frames;
}

net::task<> admin_client::connect(net::endpoint where) {
    return link_->connect(where);
}

net::task<result<codec::rpc_body>> admin_client::call(std::string_view method, codec::rpc_body body,
                                                      output_handler output) {
    command_link::request_handler serve;
    if (output) {
        serve = std::bind_front(&take_output, link_.get(), std::move(output));
    }
    return link_->call(method, std::move(body), std::move(serve));
}

net::task<codec::frame> admin_client::ask(codec::frame question, codec::frame_kind expected) {
    return link_->ask(std::move(question), expected);
}

} // namespace phoenix::replication
