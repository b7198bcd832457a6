// Checks and repairs the data of a node on disk, without knowing the types of its objects.
//
//   const directory_report found = co_await inspect_directory("/var/lib/tea", visit);
//   if (!found.is_intact()) {
//       co_await repair_directory("/var/lib/tea");      // only if no peer can replace the damaged part
//   }
//
// The node may run during an inspection, but not during a repair.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

struct snapshot_report {
    /// The latest snapshot; empty if there is none.
    std::optional<snapshot_head> snapshot;
    /// Number of readable objects in the snapshot.
    std::uint64_t objects = 0;
    /// False if the snapshot is lost, or if a part of it cannot be read.
    bool is_snapshot_intact = true;
};

/// The node's copy of a shard of a keyspace.
struct shard_report : snapshot_report {
    /// A text such as "shard 3 of 'carts'".
    std::string name;
};

/// The inherited fields describe the ordinary objects.
struct directory_report : snapshot_report {
    std::vector<shard_report> shards;
    /// False if the list of these copies is missing or unreadable.
    bool is_manifest_intact = true;
    /// True if a node has started with damaged data, and no peer has replaced the damaged part yet.
    bool is_marked = false;
    /// The journal from the first record that a shard may need.
    journal_content journal;

    [[nodiscard]] bool is_intact() const noexcept {
        return is_snapshot_intact && !is_marked && journal.damaged.empty() && is_manifest_intact &&
               std::ranges::all_of(shards, &shard_report::is_snapshot_intact);
    }
};

/// Describes a record of a node's journal, such as "batch 1/1700000000000000:7..7, 3 objects".
[[nodiscard]] std::string describe(const record& each);

/// Calls visit(record) for each record that is kept. Changes nothing. Starts over if a running node replaces data
/// meanwhile, so records may be visited twice. Throws the errors of net::file, and errc::unsupported_format.
[[nodiscard]] net::task<directory_report> inspect_directory(std::string directory,
                                                            std::function<void(const record&)> visit);

/// Returns true if all frames of a snapshot can be read.
[[nodiscard]] net::task<bool> is_intact(std::string path, snapshot_head head);

/// Drops the damaged records of the journal and the damaged frames of the snapshots, so that a node without peers can
/// start. The damaged files get the prefix "damaged-". Returns the state before the repair. Throws errc::storage_in_use
/// while a node uses the directory.
[[nodiscard]] net::task<directory_report> repair_directory(std::string directory);

} // namespace phoenix::replication
