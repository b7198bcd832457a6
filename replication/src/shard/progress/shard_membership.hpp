// The members of a shard, the progress that they have reported, and the phase of the local copy.
//
//   shard_membership others(objects, joined, members);
//   for (const node_id node : others.other_nodes()) {
//       if (const known_peer* const peer = others.find_latest(node)) { ... }
//   }
//
// A known node has a row in the member list, or has been linked. Rows travel through any chain of nodes,
// but a node reports its progress only on its own links. A node without a link therefore counts as absent.
// The ack_exchange keeps this object up to date. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "cluster/member_list.hpp"
#include "cluster/membership.hpp"
#include "shard/progress/peer_table.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::replication {

class shard_membership final : public membership {
public:
    /// `joined` is this node's version vector. All arguments must outlive this object.
    shard_membership(const object_store& objects, const tracked_vector& joined, member_list& members) noexcept
        : objects_(objects), joined_(joined), members_(members), peers_(objects.self().node) {}

    /// Only for ack_exchange::set_phase(), which also tells the peers.
    void set_phase(codec::node_phase phase) noexcept;

    // --- membership
    [[nodiscard]] const batch_vector& joined() const noexcept override { return joined_.entries(); }

    [[nodiscard]] codec::node_phase phase() const noexcept override { return phase_; }

    [[nodiscard]] bool has_opened() const noexcept override { return has_opened_; }

    [[nodiscard]] std::size_t known_nodes() const noexcept override { return peers_.all().size(); }

    [[nodiscard]] const member_list& members() const noexcept override { return members_; }

    [[nodiscard]] member_list& members() noexcept { return members_; }

    [[nodiscard]] bool knows_members() const override;
    [[nodiscard]] std::vector<node_id> other_nodes() const override;
    [[nodiscard]] std::uint64_t incarnation_of(node_id node) const noexcept override;
    [[nodiscard]] bool has_joined(node_id node, const batch_vector& batches) const noexcept override;

    // --- The progress of the other nodes.

    [[nodiscard]] const peer_table& peers() const noexcept { return peers_; }

    [[nodiscard]] peer_table& peers() noexcept { return peers_; }

    [[nodiscard]] bool is_linked(node_id node) const noexcept;

    /// True if a later process with this node id has had a link to this node, or has a row in the member list.
    [[nodiscard]] bool is_replaced(const crdt::replica_id& process) const noexcept;

    /// Returns the reports of the latest known incarnation of `node`; null if that has never been linked.
    [[nodiscard]] const known_peer* find_latest(node_id node) const noexcept;

    /// False if `node` has skipped objects or changes that this node can read (member_list::has_all_for).
    [[nodiscard]] bool is_complete(node_id node) const noexcept {
        return members_.has_all_for(node, members_.self());
    }

    /// False if `node` has skipped changes of a type that is known here: it lacks the type, or a state transfer left data
    /// out. The fields that its previous version of a type lacks do not count, since their writer confirms nothing.
    /// If `awaited` is the id of a type (write_mark::type), other types that the node lacks do not count either.
    [[nodiscard]] bool has_applied_all(node_id node, std::uint64_t awaited = 0) const noexcept;

    /// Returns the number up to which all other members have joined the batches of `origin`; 0 while one is absent.
    [[nodiscard]] std::uint64_t held_by_members(const crdt::replica_id& origin) const noexcept;

    /// Returns the minimum of the field `time` over other_nodes(), or `2^64 - 1` if there are none. Returns 0 if
    /// find_latest() fails for one of them, since that member may have changes that no other node knows of.
    [[nodiscard]] std::uint64_t earliest_time(std::uint64_t known_peer::* time) const noexcept;

private:
    /// True for the nodes of other_nodes().
    [[nodiscard]] bool is_counted(node_id node) const noexcept;
    [[nodiscard]] bool has_later_row(const crdt::replica_id& process) const noexcept;
    /// Returns the lowest value among the other members. A process that has never reported has the value 0.
    template <class Value>
    [[nodiscard]] std::uint64_t lowest_of(Value value) const noexcept;

    const object_store& objects_;
    const tracked_vector& joined_;
    member_list& members_;
    peer_table peers_;
    codec::node_phase phase_ = codec::node_phase::open;
    /// True in the phase `open`, and false in the phase `loading`.
    bool has_opened_ = true;
};

} // namespace phoenix::replication
