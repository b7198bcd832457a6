// Requests and replies of all methods. Each carries a message of its method as its *body*.
//
//   const frame sent = encode(rpc_request{1, "phoenix.commits", 1s, encode(commit_query{17})});
//   const auto answer = decode_body<commit_reply>(decode<rpc_reply>(received, bounds).body, bounds);
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

/// Travels in the lane of its body, which must not be empty.
struct rpc_request {
    static constexpr frame_kind kind = frame_kind::rpc_request;
    static constexpr std::size_t method_bytes_max = 128;

    std::uint64_t id = 0;
    std::string method = {};
    /// The time for which the caller waits. Not negative.
    std::chrono::nanoseconds timeout{0};
    frame body = {};

    [[nodiscard]] static rpc_request read(std::span<const std::byte> payload, const limits& bounds);
};

enum class rpc_outcome : std::uint8_t { ok, unconfirmed, rejected, unknown };

struct rpc_reply {
    static constexpr frame_kind kind = frame_kind::rpc_reply;
    static constexpr std::size_t reason_bytes_max = 512;
    /// An upper bound for the difference between the payload sizes of a reply without a reason and of its body.
    static constexpr std::uint32_t overhead_bytes = 80;

    std::uint64_t id = 0;
    rpc_outcome outcome = rpc_outcome::ok;
    /// The cause, unless the outcome is `ok`. docs/reference/wire.md lists the numbers.
    std::uint8_t error = 0;
    std::string reason = {};
    /// Empty if the outcome is `rejected` or `unknown`.
    frame body = {};

    [[nodiscard]] static rpc_reply read(std::span<const std::byte> payload, const limits& bounds);
};

/// Tells the receiver that the caller no longer waits for a reply.
struct rpc_cancel {
    static constexpr frame_kind kind = frame_kind::rpc_cancel;

    std::uint64_t id = 0;

    [[nodiscard]] static rpc_cancel read(std::span<const std::byte> payload, const limits& bounds);
};

/// The body of the requests and replies of an application's methods.
struct rpc_value {
    static constexpr frame_kind kind = frame_kind::rpc_value;

    std::vector<std::byte> value = {};

    [[nodiscard]] static rpc_value read(std::span<const std::byte> payload, const limits& bounds);
};

[[nodiscard]] frame encode(const rpc_request& message, const limits& bounds = {});
/// `on` is the lane of the request.
[[nodiscard]] frame encode(const rpc_reply& message, const limits& bounds = {}, lane on = lane::control);
[[nodiscard]] frame encode(const rpc_cancel& message, const limits& bounds = {}, lane on = lane::control);
[[nodiscard]] frame encode(const rpc_value& message, const limits& bounds = {});

/// Throws errc::malformed_message if the body is empty, or has another kind.
void require_body(const frame& body, frame_kind kind);

template <class Message>
[[nodiscard]] Message decode_body(const frame& body, const limits& bounds) {
    require_body(body, Message::kind);
    return decode<Message>(body.payload(), bounds);
}

} // namespace phoenix::codec
