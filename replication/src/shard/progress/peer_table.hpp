// The progress that other nodes have reported on their present and former links to this node.
// Only the latest incarnation of a node counts, since a restart can lose batches. Within an incarnation, a node's
// version vector only grows, so late or duplicate acks do no harm. To save memory, the vectors of absent nodes keep only
// the entries for the local node's batches, except for the node that has left last. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

namespace phoenix::replication {

/// A configured address at which another node is expected. A node may wait for it when it starts and before it stops.
struct named_peer {
    /// The node that last answered there; 0 if none has.
    node_id node = 0;
    bool is_linked = false;
};

using named_peers = std::vector<named_peer>;

struct known_peer {
    crdt::replica_id replica;
    /// The batches that the node is known to have joined.
    batch_vector has = {};
    /// The local node has joined everything that this peer had at this cluster time, in microseconds since 1970.
    std::uint64_t joined_us = 0;
    /// This peer has joined everything that any member had at this cluster time.
    std::uint64_t stable_us = 0;
    /// The number of links to processes with this node id.
    std::size_t links = 0;
    /// True if the node is absent, and `has` was reduced to the local node's batches.
    bool is_retired = false;
};

class peer_table {
public:
    using map = std::map<node_id, known_peer>;

    /// `self` is the id of the local node.
    explicit peer_table(node_id self) noexcept : self_(self) {}

    /// Adds the node, or resets its entry if this incarnation is a later one.
    void link_up(const crdt::replica_id& replica);

    /// Also retires the nodes that were absent before. Precondition: link_up() was called for this link.
    void link_down(node_id node);

    [[nodiscard]] const known_peer* find(node_id node) const noexcept;

    /// Returns null if the node is not known in this incarnation.
    [[nodiscard]] const known_peer* find(const crdt::replica_id& replica) const noexcept;

    /// Records that a process has joined the batches of `origin` up to `number`. Like the next two functions, it ignores
    /// a former incarnation.
    void raise_vector(const crdt::replica_id& replica, const crdt::replica_id& origin, std::uint64_t number);
    void raise_vector(const crdt::replica_id& replica, const batch_vector& has);

    /// Raises known_peer::joined_us and known_peer::stable_us.
    void raise_times(const crdt::replica_id& replica, std::uint64_t joined_us,
                     std::uint64_t stable_us) noexcept;

    /// Resets each known_peer::joined_us and known_peer::stable_us that is later than `time_us`.
    void forget_times_after(std::uint64_t time_us) noexcept;

    [[nodiscard]] const map& all() const noexcept { return peers_; }

    /// Increases whenever a process was added, or has reported progress.
    [[nodiscard]] std::uint64_t changes() const noexcept { return changes_; }

private:
    [[nodiscard]] known_peer* find_mutable(const crdt::replica_id& replica) noexcept;
    void raise(known_peer& known, const crdt::replica_id& origin, std::uint64_t number);
    void retire(known_peer& known) const;

    node_id self_;
    map peers_;
    std::uint64_t changes_ = 0;
};

} // namespace phoenix::replication
