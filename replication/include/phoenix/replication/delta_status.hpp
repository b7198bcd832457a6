// The status of delta synchronization.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>

namespace phoenix::replication {

/// Counters of delta synchronization since the start of the node.
struct delta_counters {
    std::uint64_t batches_made = 0;
    std::uint64_t batches_joined = 0;
    std::uint64_t batches_redundant = 0;
    std::uint64_t batches_sent = 0;
    std::uint64_t bytes_sent = 0;
    /// Times that this node has replaced a linked source of batches, because it was late (source_selector.hpp).
    std::uint64_t source_switches = 0;
    std::uint64_t transfers_sent = 0;
    std::uint64_t transfers_joined = 0;
    /// Objects whose whole state was sent in a batch of this node (see uncovered_objects.hpp).
    std::uint64_t objects_published = 0;
    /// Transfers and whole objects that this node has sent or accepted while it was stale
    /// (shard/progress/watermarks.hpp).
    std::uint64_t stale_handovers = 0;
    /// Received timestamps that were ignored because they were too far ahead of this node's time.
    std::uint64_t stamps_refused = 0;
};

/// The progress of a state transfer, at its sender or at its receiver.
struct transfer_status {
    /// The number of objects sent or received so far, and the total size of their frames.
    std::uint64_t objects = 0;
    std::uint64_t bytes = 0;
    /// The number of objects that the sender had at the start; at the receiver, 0 until this number has arrived. The
    /// transfer has fewer objects if the receiver needs only those that have changed.
    std::uint64_t objects_expected = 0;
    /// The time since the transfer was requested.
    net::nanoseconds elapsed{0};
};

} // namespace phoenix::replication
