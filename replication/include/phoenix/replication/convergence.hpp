// The result of comparing this node's objects with those of its peers.
//
// The status of a node covers its ordinary objects and all shards of the keyspaces that it has opened, including those
// of the agents' fields. For a shard of which this node has no copy, each replica reports the result of its own
// comparisons. Raft groups, and so consensus fields, are not covered: their logs keep them equal, and
// raft::group::status() shows their progress.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/detail/sha256.hpp>

#include <algorithm>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

enum class agreement : std::uint8_t {
    unknown, ///< not compared yet, or not comparable while members use different secrets, methods or type versions
    equal,     ///< equal, except for changes in flight
    different, ///< differences were found, and are not repaired yet
};

struct peer_convergence {
    crdt::replica_id peer;
    /// `different` if this node has found a difference in any shard. Otherwise `unknown` unless the ordinary objects
    /// and all shards that the peer should have were found equal.
    agreement state = agreement::unknown;
    /// Number of differing objects that the last comparison has found.
    std::uint64_t differing_objects = 0;
    /// `differing_objects` divided by convergence_status::objects.
    double differing_ratio = 0;
    /// The cluster time of the comparison that last changed `state`, in microseconds since 1970; 0 if unknown.
    std::uint64_t since_us = 0;

    /// Adds the result for one more shard.
    void add(const peer_convergence& shard) noexcept {
        differing_objects += shard.differing_objects;
        if (shard.state == state) {
            // The peer has been equal since its last shard was, or different since its first shard was.
            since_us = state == agreement::equal ? std::max(since_us, shard.since_us)
                                                 : std::min(since_us, shard.since_us);
        } else if (state == agreement::equal || shard.state == agreement::different) {
            state = shard.state;
            since_us = shard.since_us;
        }
    }
};

struct convergence_status {
    /// One row for each linked peer that supports comparisons.
    std::vector<peer_convergence> peers;
    /// Number of objects with content on this node, as of the last comparison of each shard.
    std::uint64_t objects = 0;
    /// The root of the Merkle tree of the ordinary objects (see to_hex()); zero before the first comparison.
    digest256 root{};
    /// The cluster time of the last comparison of the ordinary objects; 0 before the first.
    std::uint64_t compared_us = 0;
    /// Number of repairs since the start. An object that is repaired with the copies of two peers counts twice.
    std::uint64_t repaired = 0;
    /// The time that the node's thread has spent on hashing, comparing and repairing ordinary objects.
    net::nanoseconds busy{0};
    /// Number of members apart from this node, including absent and excluded ones.
    std::uint64_t other_members = 0;
    /// Number of these members that are linked, and whose row in `peers` is `equal`.
    std::uint64_t converged_members = 0;
    /// Number of shards in all keyspaces, including those of which this node has no copy.
    std::uint64_t shards = 0;
    /// Number of these shards whose replicas are all linked, and were equal at their last comparison.
    std::uint64_t converged_shards = 0;

    /// Returns the share of the other members that have converged, from 0 to 1. A node without any has the only
    /// copy of all data, and returns 1.
    [[nodiscard]] double converged_ratio() const noexcept {
        return other_members == 0
                   ? 1
                   : static_cast<double>(converged_members) / static_cast<double>(other_members);
    }
};

} // namespace phoenix::replication
