// Queries about the progress that other nodes have reported: their batches and their times.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/type_registry.hpp>

#include "base/batch_vector.hpp"
#include "cluster/member_list.hpp"
#include "shard/progress/peer_table.hpp"

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

/// False if `node` has skipped changes of a type in `types`: it lacks the type, or a state transfer left data out.
/// The fields that its previous version of a type lacks do not count, since their writer confirms nothing.
/// If `awaited` is the id of a type, other types that the node lacks do not count either.
[[nodiscard]] bool has_skipped_none(const member_list& members, node_id node, const type_registry& types,
                                    std::uint64_t awaited) noexcept;

/// Returns the number up to which all other members have joined the batches of `origin`.
[[nodiscard]] std::uint64_t held_by_members(const peer_table& peers, const member_list& members,
                                            const crdt::replica_id& origin) noexcept;

/// Returns the ids of all other members, ascending.
[[nodiscard]] std::vector<node_id> other_members(const peer_table& peers, const member_list& members);

/// Returns the minimum of the field `time` over other_members(), or `2^64 - 1` if there are none. Returns 0 if this
/// process has no ack of one of them, since that member may have changes that no other node knows of.
[[nodiscard]] std::uint64_t earliest_time(const peer_table& peers, const member_list& members,
                                          std::uint64_t known_peer::* time) noexcept;

} // namespace phoenix::replication
