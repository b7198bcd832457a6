// The rules for reading and changing the member list.
//
//   const codec::list_row wanted = joining_row(list, {.node = 7, .address = "10.0.0.7:7001"});
//   if (is_applicable(list, wanted)) { put_row(list, wanted); }
//
// A request for a change is the row that the requester wants. It applies only if its revision directly follows that of
// the present row. So a request can be repeated or delayed without harm: it never undoes a later change.
#pragma once

#include <phoenix/codec/detail/list_messages.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Maximum number of members. Each member is linked to all others.
inline constexpr std::size_t list_members_max = 256;

/// Maximum number of members and former members together.
inline constexpr std::size_t list_rows_max = codec::limits().peers_max;

/// No list is ahead of another by more numbers than this, which a thousand recoveries would not use up.
inline constexpr std::uint64_t list_lead_max = std::uint64_t{1} << 50;

/// Returns null if the node has never been a member, and has not been removed either.
[[nodiscard]] const codec::list_row* find_row(const codec::raft_member_list& in, node_id node) noexcept;

[[nodiscard]] bool has_member(const codec::raft_member_list& in, node_id node) noexcept;

[[nodiscard]] std::size_t count_members(const codec::raft_member_list& in) noexcept;

/// True if a member has a disk for the list's group. Otherwise, the members without one vote.
[[nodiscard]] bool has_disk_voter(const codec::raft_member_list& in) noexcept;

/// True if a member could vote once `node` has left. If `node` votes with a disk, that member needs one, too.
[[nodiscard]] bool has_other_voter(const codec::raft_member_list& in, node_id node) noexcept;

/// True if the list contains the node, or can take it without exceeding a limit.
[[nodiscard]] bool has_room_for(const codec::raft_member_list& in, node_id node) noexcept;

/// Returns the members other than `node` that keep their objects on disk, ascending.
[[nodiscard]] std::vector<node_id> other_members_with_data(const codec::raft_member_list& in, node_id node);

/// Returns the value of codec::list_row::disks for a node that leaves this list.
[[nodiscard]] std::uint64_t hash_other_disks(const codec::raft_member_list& in, node_id node);

/// Returns the value of codec::list_row::checked_members for this list. Never 0.
[[nodiscard]] std::uint64_t hash_members(const codec::raft_member_list& in);

/// Returns the request that adds a node, or updates its row: `wanted` with the next revision and a member's listing.
[[nodiscard]] codec::list_row joining_row(const codec::raft_member_list& in, codec::list_row wanted);

/// Returns the request that removes the node of the row `present`. For a node without a row, pass one with only its id.
[[nodiscard]] codec::list_row removing_row(const codec::list_row& present);

/// A removal with `keeps_data` is the request of a leaving node. It applies only if the other members with data on disk
/// are the same as during its handover: the nodes that have taken the data may have left since. Likewise, the
/// removal of another node applies only to the members for which it was checked. Otherwise, two removals could each
/// rely on the copies of the node that the other one drops.
[[nodiscard]] bool is_applicable(const codec::raft_member_list& to, const codec::list_row& request);

/// Adds a row, or replaces the row of the same node. A ban is never lowered.
void put_row(codec::raft_member_list& into, codec::list_row row);

/// Returns the value of codec::list_status::generation.
[[nodiscard]] std::uint64_t generation_of(const codec::raft_member_list& list);

/// True if `address` is empty, or if other nodes can dial it: it has a port, and is not a wildcard like 0.0.0.0.
[[nodiscard]] bool is_member_address(const std::string& address);

/// Checks a row from a peer. Throws errc::protocol_violation.
void check_row(const codec::list_row& row);

/// Checks a list from a peer, the Raft log or the disk. Throws errc::protocol_violation.
void check_list(const codec::raft_member_list& list);

/// Decodes and checks the payload of a `raft_member_list` frame, which need not be aligned. Throws
/// errc::unreadable_data.
[[nodiscard]] codec::raft_member_list read_list(std::span<const std::byte> payload);

/// Returns that payload.
[[nodiscard]] std::vector<std::byte> write_list(const codec::raft_member_list& list);

} // namespace phoenix::replication
