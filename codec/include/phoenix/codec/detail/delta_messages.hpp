// Acks, which list the batches that each node has joined (merged), and the messages that control a state transfer.
//
//   ack mine;
//   mine.peers.push_back({.about = here, .has = vector});
//   const frame sent = encode(mine, bounds);
//
// A version vector has at most one entry per origin, and is sorted by origin. codec/schema/delta.fbs explains acks and
// transfers.
#pragma once

#include <phoenix/codec/detail/generated/delta.hpp>
#include <phoenix/codec/detail/identity.hpp>

#include <cstdint>
#include <vector>

namespace phoenix::codec {

/// A row of an ack: the batches that the node `about` has joined, as far as the sender of the ack knows.
struct peer_ack {
    identity about = {};
    /// The node's version vector, or a part of it, such as the entries that have changed.
    std::vector<vector_entry> has = {};
    /// True if `neighbours` lists all nodes that the node is linked to. Otherwise `neighbours` is empty.
    bool tells_neighbours = false;
    /// The node numbers of these neighbours, ascending, without duplicates.
    std::vector<std::uint64_t> neighbours = {};
    /// A time on the clock that all nodes share (cluster time), in microseconds since 1970. The sender has joined
    /// everything that the node `about` had at that time. In the sender's own row, this is the current time. 0 if not
    /// reported.
    std::uint64_t joined_us = 0;
    /// A cluster time; 0 if not reported. The node `about` has joined everything that any node had at that time.
    std::uint64_t stable_us = 0;

    friend bool operator==(const peer_ack&, const peer_ack&) = default;
};

struct ack {
    static constexpr frame_kind kind = frame_kind::ack;

    /// Sorted by identity, without duplicates.
    std::vector<peer_ack> peers = {};
    /// Not earlier than any timestamp in the sender's state.
    stamp latest = {};
    node_phase phase = node_phase::open;
    /// The number of a probe (a request for an ack); 0 for none. The numbers ascend on each connection.
    std::uint64_t asks = 0;
    /// Number of the probe that this ack answers; 0 for none. This report and the earlier ones together cover all
    /// batches that the sender had joined when the probe arrived.
    std::uint64_t answers = 0;
    /// True if the sender knows of nodes that it has not reported yet.
    bool tells_more = false;
    /// All nodes that are fewer hops away from the sender are loading without data of their own, and miss no peer.
    std::uint32_t empty_hops = 0;

    [[nodiscard]] static ack read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const ack&, const ack&) = default;
};

/// A special value of transfer_request::since. It requests all objects, even those that the requester's version vector
/// covers.
inline constexpr std::uint64_t since_ever = ~std::uint64_t{0};

[[nodiscard]] frame encode(const ack& message, const limits& bounds = {});

/// Decodes an ack without checks, and reuses the memory of `message`. Precondition: encode() has made the payload.
void decode_trusted(std::span<const std::byte> payload, ack& message);

} // namespace phoenix::codec
