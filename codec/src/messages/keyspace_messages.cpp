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
    std::byte* next = out.add_vector<std::byte>(length);
    const flatbuffers::Offset<flatbuffers::Vector<std::uint8_t>> enclosed(out.last_offset());
    for (const frame& each : frames) {
        // Not ranges::copy, which copies single bytes in g++ 12.
        const std::span<const std::byte> whole = each.bytes();
        next = std::copy(whole.begin(), whole.end(), next);
    }
    return out.finish<wire::CreateKeyspaceFrames>(address.keyspace, address.shard, address.sender_offer,
                                                  address.receiver_offer, enclosed);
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
