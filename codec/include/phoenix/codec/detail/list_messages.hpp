// The messages with which nodes exchange a member list that a Raft group has agreed on.
//
//   raft_member_list first{.cluster_id = id, .group = group, .number = 1};
//   first.rows.push_back({.node = 7, .revision = 1, .address = "10.0.0.7:7001", .can_vote = true});
//   const frame sent = encode(first, bounds);
#pragma once

#include <phoenix/codec/detail/generated/list.hpp>

#include <cstdint>

namespace phoenix::codec {

/// For the id of each keyspace, the numbers of some shards, ascending. No list is empty.
using shard_sets = decltype(list_row::holdings);

/// Returns a hash of all fields except `checksum`.
[[nodiscard]] std::uint32_t checksum_of(const raft_member_list& list) noexcept;

} // namespace phoenix::codec
