// Decodes payloads into messages. codec/schema/generate.py makes the messages, and encode() for each.
//
//   const ping asked = decode<ping>(received, bounds);
//   peer.queue(encode(pong{asked.token}));
//
// Both functions throw std::system_error: errc::malformed_message, or errc::limit_exceeded if a limit is exceeded.
#pragma once

#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/limits.hpp>

#include <cstddef>
#include <span>
#include <vector>

namespace phoenix::codec {

/// The result of encode() for a message without a kind: a FlatBuffer for an `rpc_request` or `rpc_reply`.
using rpc_body = std::vector<std::byte>;

/// Precondition: `payload` is aligned to 8 bytes. The messages of batch.hpp are views into the payload.
template <class Message>
[[nodiscard]] Message decode(std::span<const std::byte> payload, const limits& bounds) {
    return Message::read(payload, bounds);
}

template <class Message>
[[nodiscard]] Message decode(const received_frame& received, const limits& bounds) {
    PHOENIX_ASSERT(received.kind() == Message::kind, "a frame must be decoded as the message of its kind",
                   received.kind(), Message::kind);
    return decode<Message>(received.payload(), bounds);
}

} // namespace phoenix::codec
