// Everything that this node knows about other nodes: the batches that they have joined, and their links.
// Only the latest incarnation of a node counts, since a restart can lose batches. Within an incarnation, a node's
// version vector only grows, so late or duplicate acks do no harm, whatever their route. To save memory, the links
// of an absent node are forgotten, and its vector keeps only the entries for the local node's batches. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "base/change_log.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// A configured address at which another node is expected. A node may wait for it when it starts and before it stops.
struct named_peer {
    /// The node that last answered there; 0 if none has.
    node_id node = 0;
    bool is_linked = false;
};

using named_peers = std::vector<named_peer>;

/// A node more than two hops away counts as absent once no peer has reported anything new about it for this long.
inline constexpr net::nanoseconds absent_after = std::chrono::seconds(30);

struct known_peer {
    crdt::replica_id replica;
    /// The batches that the node is known to have joined.
    tracked_vector has;
    /// Ids of the nodes that this peer is linked to, according to its own acks.
    std::vector<node_id> neighbours;
    /// The local node has joined everything that this peer had at this cluster time, in microseconds since 1970.
    std::uint64_t joined_us = 0;
    /// This peer has joined everything that any member had at this cluster time.
    std::uint64_t stable_us = 0;
    /// The last time that another peer relayed news about this peer; empty if there was no news since retire().
    std::optional<net::monotonic_time> relayed;
    /// The time at which the last link to the node came up.
    net::monotonic_time linked{};
    /// True after peer_table::retire(), until there is news of the node or it can be reached again.
    bool is_retired = false;

    [[nodiscard]] bool is_neighbour(node_id node) const noexcept;
};

class peer_table {
public:
    using map = std::map<node_id, known_peer>;

    /// `self` is the id of the local node.
    explicit peer_table(node_id self) noexcept : self_(self) {}

    [[nodiscard]] node_id self() const noexcept { return self_; }

    /// Returns a node's entry, which is reset if this incarnation is new. Returns null if a later incarnation is known.
    known_peer* meet(const crdt::replica_id& replica);

    /// Like meet(), for a new link. Forgets most of a vector that was relayed, since the node now reports it.
    void meet_on_link(net::monotonic_time now, const crdt::replica_id& replica);

    [[nodiscard]] const known_peer* find(node_id node) const noexcept;

    /// Returns null if the node is not known in this incarnation.
    [[nodiscard]] const known_peer* find(const crdt::replica_id& replica) const noexcept;

    /// Adds batches that a node is reported to have joined. Returns true if any of them was new.
    bool raise_vector(const crdt::replica_id& replica, const batch_vector& has);

    /// Like the overload above, for the batches of `origin` up to `number`.
    bool raise_vector(const crdt::replica_id& replica, const crdt::replica_id& origin, std::uint64_t number);

    /// Raises known_peer::joined_us and known_peer::stable_us. Returns true if one of them increased.
    bool raise_times(const crdt::replica_id& replica, std::uint64_t joined_us, std::uint64_t stable_us);

    /// Resets each known_peer::joined_us and known_peer::stable_us that is later than `time_us`.
    void forget_times_after(std::uint64_t time_us) noexcept;

    void set_relayed(const crdt::replica_id& replica, net::monotonic_time now);

    /// Records that a node can be reached again. Its vector is relayed only while it can be reached.
    void set_present(node_id node);

    /// Forgets an absent node's links and most of its vector. If the node returns, it reports them again.
    void retire(node_id node);

    [[nodiscard]] const map& all() const noexcept { return peers_; }

    [[nodiscard]] const change_log<crdt::replica_id>& changes() const noexcept { return changes_; }

private:
    /// Reduces a vector to the entries for the local node's batches.
    void keep_local_entries(known_peer& known) const;
    bool raise(known_peer& known, const crdt::replica_id& origin, std::uint64_t number);

    node_id self_;
    map peers_;
    change_log<crdt::replica_id> changes_;
};

} // namespace phoenix::replication
