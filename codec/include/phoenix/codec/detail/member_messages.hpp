// The members of a cluster, and the object types that each of them supports.
//
//   members known;
//   known.rows.push_back({.node = 7, .incarnation = 1'700'000'000'000'000, .types = ids});
//   const frame sent = encode(known, bounds);
#pragma once

#include <phoenix/codec/detail/data_format.hpp>
#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/detail/message.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::codec {

/// The zone of a node. Of two values, the greater one holds.
struct member_zone {
    /// The incarnation of the node that has announced the zone.
    std::uint64_t incarnation = 0;
    /// The hash of the zone's name; 0 for no zone.
    std::uint64_t id = 0;

    friend auto operator<=>(const member_zone&, const member_zone&) = default;
};

/// The part that a node's copy plays in the quorums of a shard (docs/reference/wire.md). Neither number decreases.
struct member_standing {
    /// Modulo 4: 0 if the copy is not counted, 1 while it enrols, 2 while it may confirm writes, 3 while it is retired.
    std::uint64_t step = 0;
    /// The node's `listing` in the cluster when the copy last heard a quorum.
    std::uint64_t listing = 0;

    friend bool operator==(const member_standing&, const member_standing&) = default;
};

struct member {
    static constexpr std::size_t uncovered_max = 8;
    static constexpr std::uint32_t exclusion_max = 1U << 30;

    std::uint64_t node = 0;
    /// The latest known incarnation.
    std::uint64_t incarnation = 0;
    /// A counter that is even while the node is a member, and odd after the node was removed. Never decreases.
    std::uint64_t listing = 0;
    /// Ids of the object types that the node can read, ascending.
    std::vector<std::uint64_t> types = {};
    /// Ids of the object types for which the node has skipped data, ascending. The node skips objects and changes if it
    /// does not know their type, or if its version of the type cannot hold them.
    std::vector<std::uint64_t> skipped = {};
    /// True if the node was removed for good. Other nodes then no longer wait for it before folding counters
    /// (docs/reference/wire.md).
    bool is_dismissed = false;
    /// Batches of this node whose changes may have reached another node without the batches, for example in an
    /// interrupted state transfer. One entry for each of at most `uncovered_max` incarnations, ascending.
    std::vector<vector_entry> uncovered = {};
    /// True once another node has reached this node at an address that it was told to dial.
    bool is_named = false;
    /// A counter that is odd while the other members collect garbage without waiting for this one. Never decreases.
    std::uint32_t exclusion = 0;
    /// Hashes of facts about the formats of this incarnation, ascending (docs/reference/wire.md, "Formats").
    std::vector<std::uint64_t> marks = {};
    /// Outlasts a restart, unlike types, so that shards stay in place.
    member_zone zone = {};
    /// Only in the list of a placed shard: 1 plus the node's `listing` and `exclusion` in the cluster's list when its copy
    /// last caught up with the other copies; 0 if it never has. Never decreases.
    std::uint32_t caught_up = 0;
    /// Outlasts the node's copy. The cluster's list uses only `step`: see may_lack_writes().
    member_standing standing = {};
    /// The incarnation in which the node's data began: its first one after the directory was last empty. 0 if unknown.
    std::uint64_t first_incarnation = 0;
    /// The node was removed for good, and is refused with data that began in this incarnation or earlier. 0 for none.
    std::uint64_t ban = 0;

    [[nodiscard]] bool bans(std::uint64_t first) const noexcept { return ban != 0 && first <= ban; }

    /// In the cluster's list: true if the node began without data, and has heard too few others since then.
    [[nodiscard]] bool may_lack_writes() const noexcept { return standing.step % 2 != 0; }

    [[nodiscard]] bool is_banned() const noexcept { return bans(first_incarnation); }

    friend bool operator==(const member&, const member&) = default;
};

struct members {
    static constexpr frame_kind kind = frame_kind::members;

    /// Sorted by node, without duplicates.
    std::vector<member> rows = {};
    /// Some or all of the formats that the cluster uses.
    std::vector<data_format> formats = {};

    [[nodiscard]] static members read(std::span<const std::byte> payload, const limits& bounds);
    friend bool operator==(const members&, const members&) = default;
};

[[nodiscard]] frame encode(const members& message, const limits& bounds = {});

} // namespace phoenix::codec
