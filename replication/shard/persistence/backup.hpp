// Backups: a node's whole data in one file.
//
//   co_await write_backup("/var/lib/tea", "/backup/monday");        // while the node runs, in any process
//   co_await restore_backup("/backup/monday", "/var/lib/tea");      // before a node starts with this directory
//
// A backup is the latest snapshot of each shard on the node, followed by the journal records that they may not cover. A
// restored node gets a new incarnation, and receives later changes from its peers. Changes made after the backup are
// lost only if no running node has them.
//
// Both parts are compressed (block_file.hpp) with the algorithm of the backup, whichever one the node uses. Every build
// can read the default, zlib.
#pragma once

#include <phoenix/codec/compression.hpp>
#include <phoenix/net/task.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

struct backup_size {
    std::uint64_t bytes = 0;
    /// Number of the journal's records in the backup.
    std::uint64_t records = 0;
};

/// Replaces the file `to` with a backup of a node's directory. The backup contains all changes that were durable when
/// the call began. Throws errc::unreadable_data if the directory is damaged or its journal has a gap. A call that fails
/// or is cancelled leaves no unfinished file. Throws errc::invalid_options if this build lacks the algorithm.
[[nodiscard]] net::task<backup_size> write_backup(std::string directory, std::string to,
                                                  codec::compression algorithm = codec::compression::zlib);

/// Creates the data of a node from a backup. `directory` must exist. Throws std::errc::directory_not_empty if the
/// directory already contains data, and errc::unreadable_data if `from` is not a complete backup. Throws
/// errc::unsupported_format for a backup of another release, or with an algorithm that this build lacks.
[[nodiscard]] net::task<> restore_backup(std::string from, std::string directory);

} // namespace phoenix::replication
