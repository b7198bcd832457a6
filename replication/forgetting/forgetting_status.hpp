// How much a node has forgotten, and which node keeps it from forgetting more.
#pragma once

#include <phoenix/crdt/version_vector.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

struct forgetting_status {
    /// The batches whose removals may have been forgotten. A node that lacks any of them must load again.
    crdt::version_vector watermark;
    /// The number of objects that were removed and are not forgotten yet, and the memory that they take at least.
    std::size_t removed_objects = 0;
    std::size_t pinned_bytes = 0;
    /// The node for which the present collection waits; 0 if there is none. It is this node while it receives or sends a
    /// state transfer, while its disk is behind, or while changes are too large to be sent by it or to it.
    std::uint64_t blocked_by = 0;
    /// The time since the present collection began. A collection usually takes some milliseconds.
    net::nanoseconds waiting{0};
    /// The node for which this node's fold waits; 0 if there is none. It may be a node that was removed from the members,
    /// but not for good (node::forget).
    std::uint64_t fold_blocked_by = 0;
    /// Counters since the start of the process.
    std::uint64_t forgotten_objects = 0;
    std::uint64_t folded_objects = 0;
    std::uint64_t reloads = 0;
};

} // namespace phoenix::replication
