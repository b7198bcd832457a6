// The two ways to take a node off the member list.
#pragma once

#include <cstdint>

namespace phoenix::replication {

/// Says whether a removed node may return. docs/internals/garbage-collection.md explains the folding of counters.
enum class departure : std::uint8_t {
    /// If the node returns, none of its changes are lost. Counters are not folded while it is away, and
    /// rights of bounded counters are not taken over.
    for_now,
    /// Folding resumes. If the node returns after all, its resets of counters do not clear the counts that were folded
    /// meanwhile. Another member takes over its rights, so the node must have stopped.
    for_good,
};

} // namespace phoenix::replication
