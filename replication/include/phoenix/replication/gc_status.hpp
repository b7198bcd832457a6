// How much garbage a node has collected, and which node keeps it from collecting more.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication {

/// The estimated memory of the objects of one type, including removed ones and the entries in the node's indexes.
struct type_memory {
    std::string type;
    std::size_t objects = 0;
    std::size_t bytes = 0;
};

struct gc_status {
    /// The batches whose removals may have been forgotten. A node that lacks any of them may have to reload its data.
    crdt::version_vector watermark;
    /// The number of objects that are removed but not yet collected. `pinned_bytes` is a lower bound on the memory used
    /// by these objects and by the states that the current collection has copied. While a member is absent, it also
    /// includes expired objects, and the records of removals inside other objects.
    std::size_t removed_objects = 0;
    std::size_t pinned_bytes = 0;
    /// The node for which the present collection waits; 0 if there is none. This is the local node's own id in three
    /// cases: the node is sending or receiving a state transfer, its disk lags behind, or changes are too large for the
    /// node to send or receive. If objects are pinned (tombstone_collector.hpp) and no collection is overdue, this is
    /// one of the former members that may return.
    node_id blocked_by = 0;
    /// The time since the present collection began, or since objects were pinned. A collection usually takes some
    /// milliseconds.
    net::nanoseconds waiting{0};
    /// The node that delays the folding of counters, or the takeover of their rights; 0 if there is none. This may be
    /// a former member that has not been removed permanently with node::remove_member.
    node_id fold_blocked_by = 0;
    /// Ids of the members that cannot be reached, ascending. Expiry and garbage collection wait for those in `absent`,
    /// and go on without those in `excluded` (absence_monitor.hpp).
    std::vector<node_id> absent;
    std::vector<node_id> excluded;
    /// The number of objects of which this node keeps a second copy, with the changes that a majority may lack
    /// (shard/rejoin/unsent_changes.hpp).
    std::size_t unsent_deltas = 0;
    /// Counters since the start of the process.
    std::uint64_t collected_objects = 0;
    std::uint64_t folded_objects = 0;
    std::uint64_t reloads = 0;
    /// Objects that this node has removed after their deadlines. One member does this on behalf of all.
    std::uint64_t expired_objects = 0;
};

} // namespace phoenix::replication
