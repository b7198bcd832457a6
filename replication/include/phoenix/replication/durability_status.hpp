// The state of a node's data on disk.
#pragma once

#include <cstdint>

namespace phoenix::replication {

struct durability_status {
    /// Size of the journal and of the last snapshots of all shards, in bytes.
    std::uint64_t journal_bytes = 0;
    std::uint64_t snapshot_bytes = 0;
    std::uint64_t snapshots = 0;
    /// Number of times that the journal was interrupted (journal.hpp): by a disk error, or because too many changes
    /// were waiting for a full or slow disk.
    std::uint64_t interruptions = 0;
    /// False while the disk is full or has failed. The node then refuses changes that must be durable.
    bool accepts_changes = false;
    /// True if a part of the data could not be read when the node started, and no peer has replaced it yet.
    bool is_damaged = false;
    /// True while changes are made faster than the disk can write them (node::is_disk_behind).
    bool is_behind = false;
    /// True if the node has loaded its data again, and has not regained all changes that are on its disk, because the
    /// peers that had them are gone. A restart restores these changes.
    bool needs_restart = false;
};

} // namespace phoenix::replication
