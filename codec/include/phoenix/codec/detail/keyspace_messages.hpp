// The messages of keyspaces: which node has which shard, the frames of a shard, and forwarded reads and writes.
//
//   const frame sent = encode(keyspace_copies{.keyspace = id, .shards = 64, .factor = 3, .view = view});
//   const std::vector<frame> wrapped = encode_envelopes(frames_of_one_link, filled_bytes, bounds);
//   for (const channel_frames& each : read_envelope(received.payload(), bounds)) { ... }
//
// Except for keyspace_copies, send these messages only to a peer that has announced a replica of the shard.
#pragma once

#include <phoenix/codec/detail/generated/keyspace.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// Identifies a channel: the link between two replicas of a shard.
struct channel_address {
    std::uint64_t keyspace = 0;
    std::uint64_t shard = 0;
    std::uint64_t sender_offer = 0;
    std::uint64_t receiver_offer = 0;

    friend bool operator==(const channel_address&, const channel_address&) = default;
};

/// An upper bound for the difference between the payload sizes of an envelope and of the only frame in it.
inline constexpr std::uint32_t envelope_overhead_bytes = 88 + frame_bytes(1);

/// A frame that is to be sent on a channel.
struct addressed_frame {
    channel_address address;
    codec::frame frame;
};

/// A view of a part of an envelope.
struct channel_frames {
    channel_address address;
    /// Whole frames, not verified yet: pass them to a frame_reader.
    std::span<const std::byte> frames;
};

/// Returns envelopes (`keyspace_frames`) that contain `frames`: first those of the control lane, since bulk frames must
/// never overtake them. Only an envelope with a single frame has a payload above `filled_bytes`. Throws
/// errc::limit_exceeded.
[[nodiscard]] std::vector<frame> encode_envelopes(std::span<const addressed_frame> frames,
                                                  std::size_t filled_bytes, const limits& bounds = {});

/// The result refers to `payload`. Throws errc::malformed_message or errc::limit_exceeded.
[[nodiscard]] std::vector<channel_frames> read_envelope(std::span<const std::byte> payload,
                                                        const limits& bounds = {});

} // namespace phoenix::codec
