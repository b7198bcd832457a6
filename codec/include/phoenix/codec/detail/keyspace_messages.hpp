// The messages of keyspaces: which node has which shard, the frames of a shard, and forwarded reads and writes.
//
//   const frame sent = encode(keyspace_copies{.keyspace = id, .shards = 64, .factor = 3, .view = view});
//   const frame wrapped = encode_envelope(address, frames_of_one_lane, bounds);
//   const keyspace_envelope opened = read_envelope(received.payload(), bounds);
//
// Except for keyspace_copies, send these messages only to a peer that has announced a replica of the shard.
#pragma once

#include <phoenix/codec/detail/generated/keyspace.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::codec {

/// Identifies a channel: the link between two replicas of a shard.
struct channel_address {
    std::uint64_t keyspace = 0;
    std::uint64_t shard = 0;
    std::uint64_t sender_offer = 0;
    std::uint64_t receiver_offer = 0;

    friend bool operator==(const channel_address&, const channel_address&) = default;
};

/// A view of the payload of a `keyspace_frames` frame.
struct keyspace_envelope {
    /// An upper bound for the size of a payload without its frames.
    static constexpr std::uint32_t table_bytes = 72;
    /// An upper bound for the difference between the payload sizes of an envelope and of the only frame in it.
    static constexpr std::uint32_t overhead_bytes = table_bytes + frame_bytes(1);

    channel_address address;
    /// Whole frames, not verified yet: pass them to a frame_reader.
    std::span<const std::byte> frames;
};

/// Returns a `keyspace_frames` frame that contains `frames`, and travels in their lane. Throws errc::limit_exceeded.
/// Precondition: there is at least one frame, and all have the same lane.
[[nodiscard]] frame encode_envelope(const channel_address& address, std::span<const frame> frames,
                                    const limits& bounds = {});

/// The result refers to `payload`. Throws errc::malformed_message or errc::limit_exceeded.
[[nodiscard]] keyspace_envelope read_envelope(std::span<const std::byte> payload, const limits& bounds = {});

} // namespace phoenix::codec
