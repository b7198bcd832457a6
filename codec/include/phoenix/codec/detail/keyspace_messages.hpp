// The messages of keyspaces: which node has which shard, the frames of a shard, and forwarded reads and writes.
//
//   const frame sent = encode(keyspace_copies{.keyspace = id, .shards = 64, .factor = 3, .view = view});
//   const frame wrapped = encode_envelope(address, frames_of_one_lane, bounds);
//   const keyspace_envelope opened = read_envelope(received.payload(), bounds);
//
// Except for keyspace_copies, send these messages only to a peer that has announced a replica of the shard.
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::codec {

/// The progress of a node's replica of a shard.
enum class copy_stage : std::uint8_t {
    absent,     ///< the node has no replica
    incomplete, ///< the node has skipped some data, so nobody may rely on its replica, or on its having none
    empty,      ///< the replica waits for its first data, or is receiving that data from a single node
    loading,    ///< the replica is catching up with all other replicas, or lacks the evidence to open
    loaded,     ///< the replica is open
    stopping,   ///< the replica has been open, but its process is about to end
};

/// One node's replica of one shard.
struct announced_copy {
    std::uint32_t shard = 0;
    copy_stage stage = copy_stage::absent;
    /// True if the sender's member list assigns the shard to the sender, and the sender intends to keep it.
    bool is_holder = false;
    /// True if the replica accepts requests.
    bool serves = false;
    /// The incarnation in which the replica writes.
    std::uint64_t incarnation = 0;
    /// Not 0 if the sender wants a channel to the receiver's replica. The sender never uses a number twice. With
    /// the stage `absent`, this repeats the receiver's offer, and so confirms that the sender had no replica after it.
    std::uint64_t offer = 0;
    /// The number of other assigned replicas that the sender is linked to, and that were equal at their last comparison.
    std::uint8_t equal_replicas = 0;
    /// True if the replica's disk is full, has failed, is behind or hangs. Requests then go to other replicas.
    bool has_disk_trouble = false;
    /// True if the copy serves, but is linked to too few others for a majority.
    bool is_cut_off = false;

    friend bool operator==(const announced_copy&, const announced_copy&) = default;
};

/// The sender's replicas in one keyspace that have changed since the previous message on this connection.
struct keyspace_copies {
    static constexpr frame_kind kind = frame_kind::keyspace_copies;
    /// The number of replicas that fit into a frame of the smallest permitted size.
    static constexpr std::size_t page_size = 32;

    std::uint64_t keyspace = 0;
    std::uint32_t shards = 0;
    std::uint32_t factor = 0;
    /// A hash of the nodes among which the sender chooses the assigned replicas; 0 if further messages follow at once.
    std::uint64_t view = 0;
    /// Each shard is below `shards`.
    std::vector<announced_copy> copies = {};
    /// True if the sender is about to leave the member list, and wants other members to hold its shards. Ignored if
    /// `view` is 0.
    bool is_leaving = false;
    /// The number of the sender's latest question, and of the latest one that it has received. An answer says that
    /// the sender has announced the present state of all its replicas. Both are ignored if `view` is 0.
    std::uint64_t question = 0;
    std::uint64_t answer = 0;
    /// The number of the Raft-managed member list that the sender used when it answered; 0 for none.
    std::uint64_t list = 0;

    [[nodiscard]] static keyspace_copies read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const keyspace_copies&, const keyspace_copies&) = default;
};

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

enum class keyspace_action : std::uint8_t {
    read,
    operate,
    remove,
    shrink,   ///< like `operate`, even if the memory is full
    expire,   ///< sets a deadline
    deadline, ///< reads a deadline
    query,    ///< an operation that only reads
    list,
    watch,
    upload,   ///< brings a piece of a large argument
    download, ///< asks for a piece of a large result
};

struct keyspace_request {
    static constexpr frame_kind kind = frame_kind::keyspace_request;
    static constexpr std::uint64_t lifetime_us_max = std::uint64_t{1} << 62;

    std::uint64_t keyspace = 0;
    keyspace_action action = keyspace_action::read;
    /// The id of the operation for `operate`, `shrink` and `query`, of the stream for `watch`, or else of a type.
    std::uint64_t target = 0;
    std::string key = {};
    std::vector<std::byte> argument = {};
    /// The number of assigned replicas that must acknowledge the request.
    std::uint32_t copies = 0;
    /// True if a replica counts only once the write is on its disk.
    bool is_durable = false;
    std::uint32_t shard = 0;
    /// The text of a causal token that the replica must reach first. If it is empty, the reply has no token either.
    std::string token = {};
    std::optional<std::uint64_t> lifetime_us = {};
    /// A number that the request shares with its uploads and downloads.
    std::uint64_t transfer = 0;
    /// The number of bytes of the argument that were uploaded before, or those of the result that have arrived.
    std::uint64_t offset = 0;
    /// The W3C context of a traced write; otherwise empty. Only the sizes are checked here.
    std::string traceparent = {};
    std::string tracestate = {};

    /// True if the request changes nothing, and so may be repeated.
    [[nodiscard]] bool is_read() const noexcept {
        return action == keyspace_action::read || action >= keyspace_action::deadline;
    }

    [[nodiscard]] static keyspace_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const keyspace_request&, const keyspace_request&) = default;
};

enum class reply_status : std::uint8_t {
    done,      ///< the request was carried out, whether enough assigned replicas have acknowledged it or not
    elsewhere, ///< nothing was done; another node may accept the request
    refused,   ///< nothing was done, because the request is invalid
    failed,    ///< a write may have been applied, wholly or in part
    full,      ///< nothing was done, because the memory is full
};

struct keyspace_reply {
    static constexpr frame_kind kind = frame_kind::keyspace_reply;

    reply_status status = reply_status::done;
    /// Ids of the assigned replicas that have acknowledged the request, and of those that have not; both ascending.
    std::vector<std::uint64_t> nodes = {};
    std::vector<std::uint64_t> missing = {};
    /// The result. For `read`, it is the encoded object, or empty if there is none.
    std::vector<std::byte> state = {};
    std::string error = {};
    /// The number of an error code (docs/reference/wire.md); 0 if the status says enough.
    std::uint8_t cause = 0;
    std::string token = {};
    /// The number of bytes of the result that follow `state`.
    std::uint64_t remaining = 0;
    /// True if the request has met its level. For a majority read, the size of `nodes` does not tell.
    bool is_met = false;

    [[nodiscard]] static keyspace_reply read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const keyspace_reply&, const keyspace_reply&) = default;
};

[[nodiscard]] frame encode(const keyspace_copies& message, const limits& bounds = {});
[[nodiscard]] frame encode(const keyspace_request& message, const limits& bounds = {});
[[nodiscard]] frame encode(const keyspace_reply& message, const limits& bounds = {});

/// Returns a `keyspace_frames` frame that contains `frames`, and travels in their lane. Throws errc::limit_exceeded.
/// Precondition: there is at least one frame, and all have the same lane.
[[nodiscard]] frame encode_envelope(const channel_address& address, std::span<const frame> frames,
                                    const limits& bounds = {});

/// The result refers to `payload`. Throws errc::malformed_message or errc::limit_exceeded.
[[nodiscard]] keyspace_envelope read_envelope(std::span<const std::byte> payload, const limits& bounds = {});

} // namespace phoenix::codec
