// The condition of a keyspace on one node.
//
//   const placement::space_status now = carts.status();
//   if (now.is_settled()) { ... }                   // the next node may be restarted
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/convergence.hpp>
#include <phoenix/replication/gc_status.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::placement {

/// A node's relation to a shard.
enum class shard_role : std::uint8_t {
    none,    ///< the node is not a replica, and has no copy
    loading, ///< the node is a replica, but does not count towards levels yet
    holding, ///< the node is a replica, has caught up, and counts towards levels
    leaving, ///< the node is no longer a replica, and keeps its copy until the replicas have acknowledged it
};

/// A shard whose data this node is receiving.
struct shard_move {
    std::uint32_t shard = 0;
    node_id source = 0;
    /// The size of the frames and the number of objects that have arrived.
    std::uint64_t bytes = 0;
    std::uint64_t objects = 0;
    /// The number of objects at the source; 0 while it is unknown.
    std::uint64_t objects_expected = 0;
};

struct shard_status {
    shard_role role = shard_role::none;
    /// The ids of the replicas according to this node's member list, ascending.
    std::vector<node_id> replicas;
    /// The number of objects in this node's copy, including removed ones.
    std::size_t objects = 0;
    /// True if the copy has stopped its periodic acks and comparisons.
    bool is_idle = false;
    /// Collection, expiry and repair in this node's copy. The counters begin at the creation of the copy.
    gc_status gc = {};
    convergence_status convergence = {};
    /// The nodes that may store data of the shard, ascending.
    std::vector<node_id> holders = {};
    /// The nodes that should have an open copy, but lack one or are not linked to this node; ascending.
    std::vector<node_id> missing = {};
};

/// Numbers of events since the keyspace was added.
struct space_counters {
    /// The outcomes of this node's calls.
    std::uint64_t writes_applied = 0;
    std::uint64_t writes_rejected = 0;
    std::uint64_t writes_unknown = 0;
    std::uint64_t reads_answered = 0;
    std::uint64_t reads_failed = 0;
    /// Requests that were sent to other nodes, including retries.
    std::uint64_t forwarded = 0;
    /// Copies that have caught up, and copies that were freed.
    std::uint64_t loaded = 0;
    std::uint64_t dropped = 0;
    /// Bytes of the frames that this node has received for copies that were still waiting for their first data.
    std::uint64_t moved_bytes = 0;
    /// The sums of the counters in shard_status, over the present and former copies of this node.
    std::uint64_t collected_objects = 0;
    std::uint64_t expired_objects = 0;
    std::uint64_t repaired_objects = 0;
    std::uint64_t reloads = 0;
    /// Copies of a cache (space_options::is_cache) that have opened although an absent holder may have more data.
    std::uint64_t opened_without_evidence = 0;
};

struct space_status {
    std::string name;
    /// False until the node has caught up with its peers, and thus knows the members.
    bool has_started = false;
    /// The number of shards in each role.
    std::size_t loading = 0;
    std::size_t holding = 0;
    std::size_t leaving = 0;
    /// The number of objects in all copies of this node.
    std::size_t objects = 0;
    /// Ids of the members that are not linked, lack this keyspace, or have a different member list; ascending.
    std::vector<node_id> awaited;
    space_counters counters;
    /// The loading shards that are receiving data. The others wait for their turn, or for other members.
    std::vector<shard_move> moves = {};
    /// The number of idle copies, and of those that differed from another copy at their last comparison.
    std::size_t idle = 0;
    std::size_t differing = 0;
    /// The sums of these fields of gc_status over all copies.
    std::size_t removed_objects = 0;
    std::size_t pinned_bytes = 0;
    /// For each node that holds up collection, expiry or the folding of counters, the number of affected copies.
    std::map<node_id, std::size_t> blocked_by = {};
    /// Among all shards of the keyspace, the number with missing copies (shard_status::missing), and the number of
    /// which neither this node nor a linked one serves a copy.
    std::size_t degraded = 0;
    std::size_t unavailable = 0;
    /// The absent holders for which this node's loading copies wait, ascending.
    std::vector<node_id> awaited_holders = {};

    /// True if this node has exactly the shards that it should have, no shard lacks a copy, and all members agree on
    /// the member list.
    [[nodiscard]] bool is_settled() const noexcept {
        return has_started && loading == 0 && leaving == 0 && degraded == 0 && awaited.empty();
    }
};

} // namespace phoenix::replication::placement
