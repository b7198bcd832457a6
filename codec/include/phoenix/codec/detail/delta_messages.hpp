// Acks, which list the batches that each node has joined (merged), and the messages that control a state transfer.
//
//   ack mine;
//   mine.peers.push_back({.about = here, .has = vector});
//   const frame sent = encode(mine, bounds);
//
// A version vector has at most one entry per origin, and is sorted by origin. docs/reference/wire.md explains acks and
// transfers.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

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

/// A loading node may lack state. A stopping node accepts no writes.
enum class node_phase : std::uint8_t { open, loading, stopping };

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

/// Asks the receiver to send the batches of some origins from now on, or to stop. A new link carries only the batches
/// of its two ends.
struct batch_subscription {
    static constexpr frame_kind kind = frame_kind::batch_subscription;

    /// Ascending, each once; at most limits::peers_max.
    std::vector<identity> origins;
    bool cancels = false;

    [[nodiscard]] static batch_subscription read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const batch_subscription&, const batch_subscription&) = default;
};

/// Acknowledges progress within a batch that arrives in parts, or within an atomic batch (batches that become visible
/// together). An ack covers either only when it is complete.
struct batch_ack {
    static constexpr frame_kind kind = frame_kind::batch_ack;

    /// Number of frames of either kind that have arrived on this connection.
    std::uint64_t parts = 0;

    [[nodiscard]] static batch_ack read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const batch_ack&, const batch_ack&) = default;
};

/// Asks for an immediate ack that acknowledges all batches sent before this message.
struct ack_request {
    static constexpr frame_kind kind = frame_kind::ack_request;

    [[nodiscard]] static ack_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const ack_request&, const ack_request&) = default;
};

/// Tells the receiver to request a state transfer. The receiver lacks batches that cannot be sent, either because the
/// sender no longer keeps them or because the receiver cannot accept them.
struct behind {
    static constexpr frame_kind kind = frame_kind::behind;

    /// The part of the sender's version vector that the receiver may lack.
    std::vector<vector_entry> has = {};

    [[nodiscard]] static behind read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const behind&, const behind&) = default;
};

/// The batches that the sender would still have after a crash. The field `has` lists only the entries that have
/// increased since the last message of this kind.
struct durable_batches {
    static constexpr frame_kind kind = frame_kind::durable_batches;

    std::vector<vector_entry> has = {};

    [[nodiscard]] static durable_batches read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const durable_batches&, const durable_batches&) = default;
};

/// Asks the receiver to make the sender's own batches durable without delay, because a caller is waiting for them.
struct sync_request {
    static constexpr frame_kind kind = frame_kind::sync_request;

    /// The number of the last of these batches.
    std::uint64_t last = 0;

    [[nodiscard]] static sync_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const sync_request&, const sync_request&) = default;
};

/// A special value of transfer_request::since. It requests all objects, even those that the requester's version vector
/// covers.
inline constexpr std::uint64_t since_ever = ~std::uint64_t{0};

struct transfer_request {
    static constexpr frame_kind kind = frame_kind::transfer_request;

    /// Chosen by the requester; unique on the connection.
    std::uint64_t transfer = 0;
    /// The identity of the node that receives this request. Zero asks that node to build on no earlier transfer, not
    /// even on an interrupted one.
    identity since_of = {};
    /// The token in the last `transfer_end` from the node `since_of`; 0 if there was none. The transfer omits objects
    /// that are unchanged since then, and objects whose changes the requester's version vector already covers.
    std::uint64_t since = 0;

    [[nodiscard]] static transfer_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const transfer_request&, const transfer_request&) = default;
};

struct transfer_begin {
    static constexpr frame_kind kind = frame_kind::transfer_begin;

    std::uint64_t transfer = 0;
    /// The batches that the transfer covers. The receiver adds them to its version vector after the transfer.
    std::vector<vector_entry> has = {};
    stamp latest = {};
    /// Approximate number of objects.
    std::uint64_t objects = 0;
    /// True if the receiver may lack atomic batches that the objects contain.
    bool has_blocks = false;
    /// True if all objects were read at one moment, and must be joined in one step.
    bool is_atomic = false;

    [[nodiscard]] static transfer_begin read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const transfer_begin&, const transfer_begin&) = default;
};

struct transfer_ack {
    static constexpr frame_kind kind = frame_kind::transfer_ack;

    std::uint64_t transfer = 0;
    /// Number of `transfer_objects` and `transfer_part` frames that were processed.
    std::uint64_t messages = 0;

    [[nodiscard]] static transfer_ack read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const transfer_ack&, const transfer_ack&) = default;
};

struct transfer_end {
    static constexpr frame_kind kind = frame_kind::transfer_end;

    std::uint64_t transfer = 0;
    /// Number of `transfer_objects` and `transfer_part` frames that were sent.
    std::uint64_t messages = 0;
    std::uint64_t objects = 0;
    /// Token for a later `transfer_request`.
    std::uint64_t since = 0;
    /// Ids of types, ascending. Some objects of these types were left out, entirely or in part, because they exceed the
    /// receiver's limits or need a newer version of the type than the receiver knows.
    std::vector<std::uint64_t> left_out = {};
    /// True if the sender has given up the transfer, and sends batches instead.
    bool is_withdrawn = false;

    [[nodiscard]] static transfer_end read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const transfer_end&, const transfer_end&) = default;
};

/// Aborts a transfer. Sent by the node that requested it.
struct transfer_cancel {
    static constexpr frame_kind kind = frame_kind::transfer_cancel;

    std::uint64_t transfer = 0;

    [[nodiscard]] static transfer_cancel read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const transfer_cancel&, const transfer_cancel&) = default;
};

/// The barrier requests and answers of the node `about`. Nodes exchange them to confirm that all members have the same
/// batches (docs/reference/wire.md). The sender may be relaying the message for `about`. In any case, the sender has
/// already joined and reported all batches that `about` had at the time when `about` set these fields.
struct barrier {
    static constexpr frame_kind kind = frame_kind::barrier;

    identity about = {};
    /// Increases with each change of the other fields.
    std::uint64_t version = 0;
    /// The number of the last request that the node `about` has made; 0 if it has made none.
    std::uint64_t asks = 0;
    /// The last request number that the node `about` has answered, for each requesting replica. By answering, the node
    /// confirms that it has joined everything that the requester had at the time of the request.
    std::vector<vector_entry> answers = {};
    /// The number of times that the node `about` has folded counters, that is, merged the shares of its former
    /// incarnations into one. When this number rises, receivers look for shares that they can collect.
    std::uint64_t folds = 0;
    /// The number of the Raft-managed member list that the node `about` used when it answered; 0 if it had none.
    std::uint64_t list = 0;
    /// Ids of the members to which the node `about` had no link when it answered, ascending.
    std::vector<std::uint64_t> unlinked = {};
    /// A hash of the members that the node `about` knew when it answered; 0 if it was linked to a former incarnation.
    std::uint64_t view = 0;

    [[nodiscard]] static barrier read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const barrier&, const barrier&) = default;
};

/// A part of a watermark. The sender has collected the removals in all batches that this version vector covers.
struct watermark {
    static constexpr frame_kind kind = frame_kind::watermark;

    std::vector<vector_entry> has = {};
    /// True if the vector continues in the next frame.
    bool has_more = false;
    /// True if the sender may still hold removed data, because it lacks batches covered by a watermark of the receiver.
    bool is_stale = false;

    [[nodiscard]] static watermark read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const watermark&, const watermark&) = default;
};

[[nodiscard]] frame encode(const ack& message, const limits& bounds = {});
[[nodiscard]] frame encode(const batch_subscription& message, const limits& bounds = {});
[[nodiscard]] frame encode(const batch_ack& message, const limits& bounds = {});
[[nodiscard]] frame encode(const barrier& message, const limits& bounds = {});
[[nodiscard]] frame encode(const watermark& message, const limits& bounds = {});
[[nodiscard]] frame encode(const ack_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const behind& message, const limits& bounds = {});
[[nodiscard]] frame encode(const durable_batches& message, const limits& bounds = {});
[[nodiscard]] frame encode(const sync_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const transfer_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const transfer_begin& message, const limits& bounds = {});
[[nodiscard]] frame encode(const transfer_ack& message, const limits& bounds = {});
[[nodiscard]] frame encode(const transfer_end& message, const limits& bounds = {});
[[nodiscard]] frame encode(const transfer_cancel& message, const limits& bounds = {});

/// Decodes an ack without checks, and reuses the memory of `message`. Precondition: encode() has made the payload.
void decode_trusted(std::span<const std::byte> payload, ack& message);

} // namespace phoenix::codec
