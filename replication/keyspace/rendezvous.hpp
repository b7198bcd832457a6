// Assigns keys to shards, and shards to nodes.
//
//   const std::uint32_t shard = shard_of("cart:17", 64);
//   const std::vector<node_id> nodes = replicas_of(space_id("carts"), shard, members, 3);
//
// Each node has a pseudo-random score for each shard, and the nodes with the highest scores hold the shard. So a new
// member only takes shards over, and a departing member only gives shards away: no shard moves between two other nodes.
// With zones, the best node of each zone comes first, then the second best of each, and so on. This moves no more.
// All releases and machines calculate the same results (docs/reference/wire.md). Source: D. Thaler, C. Ravishankar,
// Using Name-Based Mappings to Increase Hit Rates (1998).
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::placement {

/// Returns the number that identifies a keyspace on the wire.
[[nodiscard]] std::uint64_t space_id(const std::string& name);

/// Returns a number below `shards`, which must not be 0.
[[nodiscard]] std::uint32_t shard_of(std::string_view key, std::uint32_t shards) noexcept;

[[nodiscard]] std::uint64_t score_of(std::uint64_t space, std::uint32_t shard, node_id node) noexcept;

/// Returns the `factor` members with the highest scores, or all members if there are fewer. The ids ascend.
/// `zones` is empty, or has the zone of each member. A member with the zone 0 shares it with no other.
[[nodiscard]] std::vector<node_id> replicas_of(std::uint64_t space, std::uint32_t shard,
                                               std::span<const node_id> members, std::size_t factor,
                                               std::span<const std::uint64_t> zones = {});

} // namespace phoenix::replication::placement
