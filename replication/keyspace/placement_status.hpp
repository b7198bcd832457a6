// The condition of a keyspace on one node.
//
//   const placement::space_status now = carts.status();
//   if (now.is_settled()) { ... }                   // the next node may be restarted
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::placement {

/// A node's relation to a shard.
enum class shard_role : std::uint8_t {
    none,    ///< the node is not a replica, and has no copy
    loading, ///< the node is a replica, but has not caught up yet
    holding, ///< the node is a replica, and has caught up
    leaving, ///< the node is no longer a replica, and keeps its copy until the replicas have acknowledged it
};

struct shard_status {
    shard_role role = shard_role::none;
    /// The ids of the replicas according to this node's member list, ascending.
    std::vector<node_id> replicas;
    /// The number of objects in this node's copy, including removed ones.
    std::size_t objects = 0;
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

    /// True if this node has exactly the shards that it should have, and all members agree on the member list.
    [[nodiscard]] bool is_settled() const noexcept {
        return has_started && loading == 0 && leaving == 0 && awaited.empty();
    }
};

} // namespace phoenix::replication::placement
