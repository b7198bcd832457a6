#include <phoenix/codec/detail/keyspace_messages.hpp>

#include "flat.hpp"

#include <algorithm>

#include <keyspace_generated.h>

namespace phoenix::codec {

using namespace detail;

frame encode_envelope(const channel_address& address, std::span<const frame> frames, const limits& bounds) {
    PHOENIX_ASSERT(!frames.empty(), "an envelope contains at least one frame");
    std::size_t length = 0;
    for (const frame& each : frames) {
        PHOENIX_ASSERT(each.on() == frames.front().on(), "the frames of an envelope have one lane",
                       each.kind());
        length += each.bytes().size();
    }
    require_at_most("keyspace_frames in bytes", bounds.frame_bytes_max, length);
    message_builder out(frame_kind::keyspace_frames, bounds, length);
    out.set_lane(frames.front().on());
    // The first vector ends with the payload. So its frames are aligned, and the receiver reads them in place.
    std::uint8_t* content = nullptr;
    const auto enclosed = out.flat().CreateUninitializedVector(length, &content);
    auto* next = reinterpret_cast<std::byte*>(content);
    for (const frame& each : frames) {
        next = std::ranges::copy(each.bytes(), next).out;
    }
    return out.finish(wire::CreateKeyspaceFrames(out.flat(), address.keyspace, address.shard,
                                                 address.sender_offer, address.receiver_offer, enclosed));
}

keyspace_envelope read_envelope(std::span<const std::byte> payload, const limits& bounds) {
    const auto& flat = verified<wire::KeyspaceFrames>(frame_kind::keyspace_frames, payload, bounds);
    const std::span<const std::byte> frames = bytes(flat.frames());
    if (frames.size() < frame_header::size) {
        refuse("keyspace_frames.frames", "a frame, at least 16 bytes", frames.size());
    }
    return {{flat.keyspace(), flat.shard(), flat.sender_offer(), flat.receiver_offer()}, frames};
}

} // namespace phoenix::codec
