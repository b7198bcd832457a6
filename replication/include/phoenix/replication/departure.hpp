// The ways to take a node off the member list. docs/operating/membership.md describes the checks that precede them.
#pragma once

#include <cstdint>

namespace phoenix::replication {

/// Says whether a removed node may return. docs/internals/garbage-collection.md explains the folding of counters.
enum class departure : std::uint8_t {
    /// If the node returns, none of its changes are lost. Counters are not folded while it is away, and
    /// rights of bounded counters are not taken over.
    for_now,
    /// The node is *banned*: all others refuse it until it starts with an empty directory, so changes that only it has
    /// are lost. Folding resumes. Another member takes over its rights, so the node must have stopped. Refused if a
    /// shard would lose its last copy, or a write that a majority of its replicas has confirmed.
    for_good,
    /// Like `for_good`, but accepts such a loss. The reason of the result and a warning in the log name the shards.
    with_loss,
};

enum class removal_mode : std::uint8_t {
    checked,
    /// Skips the checks that the other members have enough memory, and that a majority of them answers. It never
    /// accepts a loss, and a Raft-managed list still needs a majority of its voters.
    forced,
};

} // namespace phoenix::replication
