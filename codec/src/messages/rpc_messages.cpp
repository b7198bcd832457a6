#include <phoenix/codec/detail/rpc_messages.hpp>

#include "flat.hpp"

#include <system_error>

#include <rpc_generated.h>

namespace phoenix::codec {

using namespace detail;

namespace {

[[nodiscard]] frame read_rpc_body(std::span<const std::byte> bytes, const limits& bounds) {
    frame_reader reader(bounds);
    try {
        if (const auto body = reader.next(bytes); body && bytes.empty()) {
            return body->share();
        }
    } catch (const std::system_error& e) {
        refuse("the body of a call", "a valid frame", e.what());
    }
    refuse("the body of a call", "one whole frame", "more or fewer bytes");
}

} // namespace

void require_body(const frame& body, frame_kind kind) {
    if (body.empty() || body.kind() != kind) {
        refuse("the body of a call", to_string(kind),
               body.empty() ? "none" : "kind " + std::to_string(static_cast<int>(body.kind())));
    }
}

frame encode(const rpc_request& message, const limits& bounds) {
    require_at_most("rpc_request.method", rpc_request::method_bytes_max, message.method.size());
    const std::uint64_t timeout = write_duration("rpc_request.timeout_ns", message.timeout);
    message_builder out(rpc_request::kind, bounds, message.method.size() + message.body.bytes().size());
    out.set_lane(message.body.on());
    // The first vector ends with the payload, so the body is aligned.
    const auto body = out.column(message.body.bytes());
    const auto method = out.text(message.method);
    return out.finish(wire::CreateRpcRequest(out.flat(), message.id, method, timeout, body));
}

rpc_request rpc_request::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RpcRequest>(kind, payload, bounds);
    const std::string_view method = text(flat.method());
    require_at_most("rpc_request.method", rpc_request::method_bytes_max, method.size());
    return {flat.id(), std::string(method), read_duration("rpc_request.timeout_ns", flat.timeout_ns()),
            read_rpc_body(bytes(flat.body()), bounds)};
}

frame encode(const rpc_reply& message, const limits& bounds, lane on) {
    require_at_most("rpc_reply.reason", rpc_reply::reason_bytes_max, message.reason.size());
    message_builder out(rpc_reply::kind, bounds, message.reason.size() + message.body.bytes().size());
    out.set_lane(on);
    const auto body = out.column(message.body.bytes());
    const auto reason = out.text(message.reason);
    return out.finish(wire::CreateRpcReply(out.flat(), message.id, static_cast<std::uint8_t>(message.outcome),
                                           message.error, reason, body));
}

rpc_reply rpc_reply::read(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::RpcReply>(kind, payload, bounds);
    const std::string_view reason = text(flat.reason());
    const auto body = bytes(flat.body());
    const rpc_outcome outcome = read_enum("rpc_reply.outcome", flat.outcome(), rpc_outcome::unknown);
    require_at_most("rpc_reply.reason", rpc_reply::reason_bytes_max, reason.size());
    const bool has_value = outcome == rpc_outcome::ok || outcome == rpc_outcome::unconfirmed;
    if (!has_value && !body.empty()) {
        refuse("rpc_reply.body", "no bytes after a failure", body.size());
    }
    return {flat.id(), outcome, flat.error(), std::string(reason),
            has_value ? read_rpc_body(body, bounds) : frame()};
}

frame encode(const rpc_cancel& message, const limits& bounds, lane on) {
    message_builder out(rpc_cancel::kind, bounds, 0);
    out.set_lane(on);
    return out.finish(wire::CreateRpcCancel(out.flat(), message.id));
}

rpc_cancel rpc_cancel::read(std::span<const std::byte> payload, const limits& bounds) {
    return {verified<wire::RpcCancel>(kind, payload, bounds).id()};
}

frame encode(const rpc_value& message, const limits& bounds) {
    require_at_most("rpc_value.value", bounds.frame_bytes_max, message.value.size());
    message_builder out(rpc_value::kind, bounds, message.value.size());
    return out.finish(wire::CreateRpcValue(out.flat(), out.column(message.value)));
}

rpc_value rpc_value::read(std::span<const std::byte> payload, const limits& bounds) {
    return {owned(bytes(verified<wire::RpcValue>(kind, payload, bounds).value()))};
}

} // namespace phoenix::codec
