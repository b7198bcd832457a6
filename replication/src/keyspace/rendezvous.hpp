// Assigns keys to shards, and shards to nodes.
//
//   const std::uint32_t shard = shard_of("cart:17", 64);
//   const shard_map replicas = assign_shards(keyspace_id("carts"), 64, members, 3);    // then replicas[shard]
//
// The members take turns. Each goes through the shards in a pseudo-random order of its own, and takes those that still
// have room for it, up to a limit. A member's order does not depend on the others, so few shards move when the members
// change. This is rendezvous hashing (D. Thaler, C. Ravishankar, Using Name-Based Mappings to Increase Hit Rates, 1998)
// with a shard's position in the order as its score. All members then have the same scores to give, which halves the
// variance of their loads. So the limit is rarely reached, and rarely moves a shard between two members that stay.
//
// All releases and machines must calculate the same results: no message carries the assignment.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// Returns the number that identifies a keyspace on the wire.
[[nodiscard]] std::uint64_t keyspace_id(const std::string& name);

/// Returns a number below `shards`, which must not be 0.
[[nodiscard]] std::uint32_t shard_of(std::string_view key, std::uint32_t shards) noexcept;

[[nodiscard]] std::uint64_t score_of(std::uint64_t space, std::uint32_t shard, node_id node) noexcept;

/// The replicas of each shard, by its number. The ids ascend.
using shard_map = std::vector<std::vector<node_id>>;

/// Gives each shard `factor` of the members, or all if there are fewer. `zones` is empty, or has the zone of each
/// member. A member with the zone 0 shares it with no other. A shard's replicas are in as many zones as possible, and
/// are spread evenly over them. A member gets at most 1.15 times the mean, rounded up, unless a shard has no
/// other choice. With zones of unequal sizes, the mean is the lowest that they allow.
[[nodiscard]] shard_map assign_shards(std::uint64_t space, std::uint32_t shards,
                                      std::span<const node_id> members, std::size_t factor,
                                      std::span<const std::uint64_t> zones = {});

} // namespace phoenix::replication
