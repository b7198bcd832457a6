#include <phoenix/codec/rpc_messages.hpp>

#include <phoenix/codec/detail/flat.hpp>

#include <system_error>

#include <rpc_generated.h>

namespace phoenix::codec {

namespace {

[[nodiscard]] frame read_rpc_body(std::span<const std::byte> bytes, const limits& bounds) {
    frame_reader reader(bounds);
    try {
        if (const auto body = reader.next(bytes); body && bytes.empty()) {
            return body->share();
        }
    } catch (const std::system_error& e) {
        detail::refuse("the body of a call", "a valid frame", e.what());
    }
    detail::refuse("the body of a call", "one whole frame", "more or fewer bytes");
}

} // namespace

void require_body(const frame& body, frame_kind kind) {
    if (body.empty() || body.kind() != kind) {
        detail::refuse("the body of a call", to_string(kind),
                       body.empty() ? "none" : "kind " + std::to_string(static_cast<int>(body.kind())));
    }
}

frame encode(const rpc_request& message, const limits& bounds) {
    detail::require_at_most("rpc_request.method", rpc_request::method_bytes_max, message.method.size());
    const std::uint64_t timeout = detail::write_duration("rpc_request.timeout_ns", message.timeout);
    detail::message_builder out(rpc_request::kind, bounds,
                                message.method.size() + message.body.bytes().size());
    out.set_lane(message.body.on());
    // The first vector ends with the payload, so the body is aligned.
    const auto body = out.column(message.body.bytes());
    const auto method = out.text(message.method);
    return out.finish(wire::CreateRpcRequest(out.flat(), message.id, method, timeout, body));
}

template <>
rpc_request decode<rpc_request>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::RpcRequest>(rpc_request::kind, payload, bounds);
    const std::string_view method = detail::text(flat.method());
    detail::require_at_most("rpc_request.method", rpc_request::method_bytes_max, method.size());
    return {flat.id(), std::string(method),
            detail::read_duration("rpc_request.timeout_ns", flat.timeout_ns()),
            read_rpc_body(detail::bytes(flat.body()), bounds)};
}

frame encode(const rpc_reply& message, const limits& bounds, lane on) {
    detail::require_at_most("rpc_reply.reason", rpc_reply::reason_bytes_max, message.reason.size());
    detail::message_builder out(rpc_reply::kind, bounds, message.reason.size() + message.body.bytes().size());
    out.set_lane(on);
    const auto body = out.column(message.body.bytes());
    const auto reason = out.text(message.reason);
    return out.finish(wire::CreateRpcReply(out.flat(), message.id, static_cast<std::uint8_t>(message.outcome),
                                           message.error, reason, body));
}

template <>
rpc_reply decode<rpc_reply>(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = detail::verified<wire::RpcReply>(rpc_reply::kind, payload, bounds);
    const std::string_view reason = detail::text(flat.reason());
    const auto body = detail::bytes(flat.body());
    const rpc_outcome outcome = detail::read_enum("rpc_reply.outcome", flat.outcome(), rpc_outcome::unknown);
    detail::require_at_most("rpc_reply.reason", rpc_reply::reason_bytes_max, reason.size());
    const bool has_value = outcome == rpc_outcome::ok || outcome == rpc_outcome::unconfirmed;
    if (!has_value && !body.empty()) {
        detail::refuse("rpc_reply.body", "no bytes after a failure", body.size());
    }
    return {flat.id(), outcome, flat.error(), std::string(reason),
            has_value ? read_rpc_body(body, bounds) : frame()};
}

frame encode(const rpc_cancel& message, const limits& bounds, lane on) {
    detail::message_builder out(rpc_cancel::kind, bounds, 0);
    out.set_lane(on);
    return out.finish(wire::CreateRpcCancel(out.flat(), message.id));
}

template <>
rpc_cancel decode<rpc_cancel>(std::span<const std::byte> payload, const limits& bounds) {
    return {detail::verified<wire::RpcCancel>(rpc_cancel::kind, payload, bounds).id()};
}

frame encode(const rpc_value& message, const limits& bounds) {
    detail::require_at_most("rpc_value.value", bounds.frame_bytes_max, message.value.size());
    detail::message_builder out(rpc_value::kind, bounds, message.value.size());
    const auto value = out.column(std::span(message.value));
    return out.finish(wire::CreateRpcValue(out.flat(), value));
}

template <>
rpc_value decode<rpc_value>(std::span<const std::byte> payload, const limits& bounds) {
    const auto value =
        detail::bytes(detail::verified<wire::RpcValue>(rpc_value::kind, payload, bounds).value());
    return {{value.begin(), value.end()}};
}

} // namespace phoenix::codec
