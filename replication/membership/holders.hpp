// Finds out which other nodes have certain batches, according to their reports.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/membership/member_list.hpp>
#include <phoenix/replication/membership/peer_table.hpp>
#include <phoenix/replication/store/type_registry.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

/// Returns the number of nodes that have joined all of `batches`. A node does not count if it has skipped changes of one
/// of `types`, and cannot read any version of that type.
[[nodiscard]] std::size_t count_holders(const peer_table& peers, const member_list& members,
                                        const type_registry& types,
                                        const crdt::version_vector& batches) noexcept;

/// True if all members except the node `self` have joined the batches of `origin` up to `number`.
[[nodiscard]] bool is_held_by_members(const peer_table& peers, const member_list& members, std::uint64_t self,
                                      const crdt::replica_id& origin, std::uint64_t number) noexcept;

} // namespace phoenix::replication
