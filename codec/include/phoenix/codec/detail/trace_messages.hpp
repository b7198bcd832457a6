// The W3C trace context of a write. It is sent just before the last batch that contains a part of the write.
//
//   const frame sent = encode(batch_trace{origin, 42, trace_id, parent_id, 1, "congo=t61rcWkgMzE"});
//
// Send this message only to peers that support codec::feature::tracing.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace phoenix::codec {

struct batch_trace {
    static constexpr frame_kind kind = frame_kind::batch_trace;
    /// With a `state` of this size, the message still fits within the lowest possible limit on the frame size.
    static constexpr std::size_t state_bytes_max = 512;

    identity origin = {};
    /// The number of the batch; at least 1.
    std::uint64_t number = 0;
    /// Neither id may be all zeros.
    std::array<std::byte, 16> trace_id = {};
    std::array<std::byte, 8> parent_id = {};
    std::uint8_t flags = 0;
    /// The value of `tracestate`. Only its size is checked here.
    std::string state = {};

    [[nodiscard]] static batch_trace read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const batch_trace&, const batch_trace&) = default;
};

[[nodiscard]] frame encode(const batch_trace& message, const limits& bounds = {});

} // namespace phoenix::codec
