// The messages with which nodes exchange a member list that a Raft group has agreed on.
//
//   raft_member_list first{.cluster_id = id, .group = group, .number = 1};
//   first.rows.push_back({.node = 7, .revision = 1, .address = "10.0.0.7:7001", .can_vote = true});
//   const frame sent = encode(first, bounds);
//
// Send these messages only to peers that support codec::feature::raft_member_list.
#pragma once

#include <phoenix/codec/detail/message.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::codec {

/// For the id of each keyspace, the numbers of some shards, ascending. No list is empty.
using shard_sets = std::map<std::uint64_t, std::vector<std::uint16_t>>;

/// A member or a former member.
struct list_row {
    std::uint64_t node = 0;
    /// Increases by 1 with each change of this row.
    std::uint64_t revision = 0;
    /// As in codec::member: an even number while the node is a member, and an odd one after it was removed.
    std::uint64_t listing = 0;
    /// The address at which the node can be dialled; empty if there is none.
    std::string address = {};
    /// True if the node has a disk for the Raft group.
    bool can_vote = false;
    /// True if the node was removed for good.
    bool is_dismissed = false;
    /// True if the node keeps its objects on disk. In a list, only the rows of members have this flag.
    bool keeps_data = false;
    /// Only in the request of a leaving node with `keeps_data`: a hash of the other members with that flag, at the time
    /// of its handover.
    std::uint64_t disks = 0;
    /// As in codec::member. It stays when the node joins again with other data.
    std::uint64_t ban = 0;
    /// Only in a request to remove another node: a hash of the members for which the removal was checked.
    std::uint64_t checked_members = 0;
    /// The node's number for this version of `holdings`. If it is 0, the node has not reported yet, and may hold any
    /// shard.
    std::uint64_t claim = 0;
    /// The shards of which the node may store data.
    shard_sets holdings = {};

    [[nodiscard]] bool is_member() const noexcept { return listing % 2 == 0; }

    friend bool operator==(const list_row&, const list_row&) = default;
};

struct raft_member_list {
    static constexpr frame_kind kind = frame_kind::raft_member_list;

    /// Identifies the cluster's sequence of lists. Never changes.
    std::uint64_t cluster_id = 0;
    /// The cluster id of the Raft group that has committed this list. Changes if the group is recovered.
    std::uint64_t group = 0;
    /// Increases with each change; 0 if there is no list yet.
    std::uint64_t number = 0;
    /// Sorted by node, without duplicates.
    std::vector<list_row> rows = {};
    /// The checksum_of() the list, as computed by its author. Nodes that relay the list leave it unchanged.
    std::uint32_t checksum = 0;

    [[nodiscard]] static raft_member_list read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const raft_member_list&, const raft_member_list&) = default;
};

/// Names the list that the sender uses.
struct list_status {
    static constexpr frame_kind kind = frame_kind::list_status;

    std::uint64_t cluster_id = 0;
    std::uint64_t number = 0;
    /// True if the sender is ready to exchange data with the receiver on this connection.
    bool admits = false;
    /// True if the sender has a disk for the Raft group.
    bool can_vote = false;

    [[nodiscard]] static list_status read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const list_status&, const list_status&) = default;
};

/// Asks the leader of the Raft group to add or replace a row.
struct list_request {
    static constexpr frame_kind kind = frame_kind::list_request;

    std::uint64_t cluster_id = 0;
    list_row row = {};
    /// True if a peer has already relayed the request. Otherwise, the receiver relays it.
    bool is_relayed = false;

    [[nodiscard]] static list_request read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const list_request&, const list_request&) = default;
};

/// Returns a hash of all fields except `checksum`.
[[nodiscard]] std::uint32_t checksum_of(const raft_member_list& list) noexcept;

[[nodiscard]] frame encode(const raft_member_list& message, const limits& bounds = {});
[[nodiscard]] frame encode(const list_status& message, const limits& bounds = {});
[[nodiscard]] frame encode(const list_request& message, const limits& bounds = {});

} // namespace phoenix::codec
