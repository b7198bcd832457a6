// A node's knowledge of the other nodes, for all of its protocols. Implemented by ack_exchange. Not thread-safe.
#pragma once

#include <phoenix/codec/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/replication/cluster/member_list.hpp>
#include <phoenix/replication/shard/progress/peer_table.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

class membership {
public:
    virtual ~membership() = default;

    /// The batches that this node has joined.
    [[nodiscard]] virtual const crdt::version_vector& joined() const noexcept = 0;

    /// The phase of this node.
    [[nodiscard]] virtual codec::node_phase phase() const noexcept = 0;

    /// All other nodes ever heard of, each in its latest incarnation.
    [[nodiscard]] virtual const peer_table& peers() const noexcept = 0;

    /// The members, and what each of them supports.
    [[nodiscard]] virtual const member_list& members() const noexcept = 0;

    /// False while there may be members of which this node has not heard. Unless the members are configured or agreed,
    /// this is so while the node is loading, and while it dials other nodes but has never met one.
    [[nodiscard]] virtual bool knows_members() const = 0;

    /// Returns how many other nodes have joined all batches in `batches`. A node counts even if it lacks objects that
    /// exceed its limits. A node does not count if it lacks a type that this node knows, and has skipped changes of
    /// that type.
    [[nodiscard]] virtual std::size_t holders(const crdt::version_vector& batches) const noexcept = 0;

    /// Returns a cluster time, in microseconds since 1970, such that all earlier changes have reached every member.
    /// Returns 0 if unknown, for example while a member restarts.
    [[nodiscard]] virtual std::uint64_t stable_time() const noexcept = 0;

    /// Returns the number of the last change (object_store::changes) that `peer` is known to have. The peer may also
    /// have later changes, since this node records change numbers only about once a second.
    [[nodiscard]] virtual std::uint64_t last_change_at(const crdt::replica_id& peer) const noexcept = 0;
};

} // namespace phoenix::replication
