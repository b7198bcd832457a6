// Messages between the members of Raft groups.
//
//   raft_steps all;
//   all.steps.push_back({.group = group, .to_disk = disk, .term = 3, .kind = raft_kind::vote_request});
//   const frame sent = encode(all, bounds);
//
// One frame carries the messages of any number of groups. docs/reference/wire.md describes how Raft uses these
// messages.
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::codec {

/// The first message on a link between two nodes with Raft groups. A node sends it again, with `disk` 0, when it no
/// longer takes part in any group.
struct raft_hello {
    static constexpr frame_kind kind = frame_kind::raft_hello;

    /// The id of the sender's data directory.
    std::uint64_t disk = 0;
    /// The highest kind of log entry that the sender supports. It also supports all lower ones.
    std::uint8_t entry_kind_max = 0;
    /// Normally 0. If the receiver has lost log entries that it had reported as durable, this field is the receiver's
    /// disk id. The receiver must then join its groups again, with a new disk id.
    std::uint64_t doubted = 0;
    /// True if the sender keeps its groups on disk.
    bool has_directory = false;
    /// True if the sender is about to leave the cluster, and wants to give up its votes.
    bool is_leaving = false;

    [[nodiscard]] static raft_hello read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const raft_hello&, const raft_hello&) = default;
};

/// Asks whether the receiver has a group, or answers that question. Needs feature::raft_survey.
struct raft_survey {
    static constexpr frame_kind kind = frame_kind::raft_survey;

    std::uint64_t group = 0;
    /// Chosen by the asking node, and repeated in the answer. A question with 0 gets no answer: it comes from a member
    /// without a leader, and makes the leader send its log if that member was removed.
    std::uint64_t number = 0;
    /// The sender's directory, and the cluster id of its group; 0 if unknown.
    std::uint64_t disk = 0;
    std::uint64_t cluster_id = 0;
    /// The number of nodes that bootstrap groups automatically, by the sender's options.
    std::uint64_t initial_members = 0;
    /// The cluster id that follows from the initial members' disks as the sender sees them, and the one that the sender
    /// has promised; 0 if there is none.
    std::uint64_t proposed = 0;
    std::uint64_t promised = 0;
    bool is_answer = false;
    bool has_group = false;
    /// True if the sender is about to bootstrap the group at an operator's request.
    bool is_bootstrapping = false;
    bool has_damaged_files = false;

    [[nodiscard]] static raft_survey read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const raft_survey&, const raft_survey&) = default;
};

enum class raft_kind : std::uint8_t {
    append_request = 1,
    append_reply = 2,
    vote_request = 3,
    vote_reply = 4,
    campaign_request = 5,
    proposal = 6,
    proposal_refused = 7,
    read_request = 8,
    read_reply = 9,
    transfer_request = 10,
    change_request = 11,
};

/// A message of one group. The meaning of most fields depends on the kind.
struct raft_step {
    std::uint64_t group = 0;
    std::uint64_t from_disk = 0;
    std::uint64_t to_disk = 0;
    std::uint64_t term = 0;
    std::uint64_t session = 0;
    std::uint64_t round = 0;
    std::uint64_t index = 0;
    std::uint64_t index_term = 0;
    std::uint64_t committed = 0;
    /// Chosen at random when the group was bootstrapped; 0 if the sender does not know it yet.
    std::uint64_t cluster_id = 0;
    /// The number of elements of `raft_steps::entries` that belong to this message.
    std::uint32_t entries = 0;
    raft_kind kind = raft_kind::append_request;
    std::uint8_t flags = 0;
    /// In an append request, a digest of the entry at `index`; 0 if there is none.
    std::uint16_t fingerprint = 0;

    friend bool operator==(const raft_step&, const raft_step&) = default;
};

/// `data` is a view into the payload of the frame.
struct raft_entry {
    std::uint64_t term = 0;
    std::uint64_t time = 0;
    std::uint32_t kind = 0;
    std::span<const std::byte> data = {};
};

struct raft_steps {
    static constexpr frame_kind kind = frame_kind::raft_steps;

    /// At least one.
    std::vector<raft_step> steps = {};
    /// The entries of all steps, in the order of the steps.
    std::vector<raft_entry> entries = {};

    [[nodiscard]] static raft_steps read(std::span<const std::byte> payload, const limits& bounds);
};

/// A part of a snapshot. The receiver answers each part.
struct raft_snapshot {
    static constexpr frame_kind kind = frame_kind::raft_snapshot;

    std::uint64_t group = 0;
    std::uint64_t from_disk = 0;
    std::uint64_t to_disk = 0;
    std::uint64_t session = 0;
    /// The last entry that the snapshot contains. Snapshots taken at the same entry are identical on all members.
    std::uint64_t index = 0;
    /// The position of `data` in the snapshot, in bytes.
    std::uint64_t offset = 0;
    std::vector<std::byte> data = {};

    [[nodiscard]] static raft_snapshot read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const raft_snapshot&, const raft_snapshot&) = default;
};

struct raft_snapshot_ack {
    static constexpr frame_kind kind = frame_kind::raft_snapshot_ack;
    /// The value of `offset` if the receiver has all entries of the snapshot.
    static constexpr std::uint64_t needs_nothing = ~std::uint64_t{0};

    std::uint64_t group = 0;
    std::uint64_t to_disk = 0;
    std::uint64_t session = 0;
    /// The receiver has all bytes before this position, and expects the next part there.
    std::uint64_t offset = 0;

    [[nodiscard]] static raft_snapshot_ack read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const raft_snapshot_ack&, const raft_snapshot_ack&) = default;
};

enum class relay_action : std::uint8_t {
    probe = 1, ///< asks for an answer along the same path
    answer = 2,
    open = 3, ///< makes this path the route between the two nodes
    data = 4,
    close = 5,
};

/// A message between two nodes, which one other node may pass on.
struct raft_relay {
    static constexpr frame_kind kind = frame_kind::raft_relay;

    /// Two different node ids.
    std::uint64_t from = 0;
    std::uint64_t to = 0;
    relay_action action = relay_action::probe;
    /// Chosen by the sender of a probe, and repeated in the answer.
    std::uint64_t number = 0;
    /// For relay_action::data: a whole frame with one of the other Raft messages. A view into the payload.
    std::span<const std::byte> data = {};

    [[nodiscard]] static raft_relay read(std::span<const std::byte> payload, const limits& bounds);
};

/// encode() throws errc::limit_exceeded if the message is larger than limits::frame_bytes_max.
[[nodiscard]] frame encode(const raft_hello& message, const limits& bounds = {});
[[nodiscard]] frame encode(const raft_survey& message, const limits& bounds = {});
[[nodiscard]] frame encode(const raft_steps& message, const limits& bounds = {}, lane on = lane::control);
[[nodiscard]] frame encode(const raft_snapshot& message, const limits& bounds = {});
[[nodiscard]] frame encode(const raft_snapshot_ack& message, const limits& bounds = {});
[[nodiscard]] frame encode(const raft_relay& message, const limits& bounds = {}, lane on = lane::control);

} // namespace phoenix::codec
