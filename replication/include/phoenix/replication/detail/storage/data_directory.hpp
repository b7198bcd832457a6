// The files in the data directory of a node.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/segment.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

struct snapshot_head {
    /// The snapshot's number, higher than that of any earlier snapshot of the node.
    std::uint64_t id = 0;
    /// The first journal record whose changes may be missing from the snapshot.
    std::uint64_t next_record = 0;
    /// Size of the content in the file, and its size without compression, in bytes.
    std::uint64_t bytes = 0;
    std::uint64_t raw_bytes = 0;
    journal_owner owner = {};
};

/// Returns the directory of a file.
[[nodiscard]] std::string directory_of(const std::string& path);

/// Returns the path of the snapshot with this id in a node's directory. Two files alternate, so the last complete
/// snapshot is never overwritten.
[[nodiscard]] std::string snapshot_path(const std::string& directory, std::uint64_t id);

/// Returns the path of the file that marks the directory as damaged. The file is removed after the repair.
[[nodiscard]] std::string damage_mark(const std::string& directory);

/// Returns the path of the file that accept_rollback() creates. The next start removes it.
[[nodiscard]] std::string rollback_mark(const std::string& directory);

[[nodiscard]] net::task<bool> exists(std::string path);

/// Removes an unfinished file, even if the task is cancelled. Ignores errors, so that they hide no earlier one.
[[nodiscard]] net::task<> discard_file(std::string path);

/// Creates a directory and its missing ancestors, unless it exists. Syncs the parent of each new one: otherwise, a loss of
/// power could remove the directory with all the files that were synced in it.
[[nodiscard]] net::task<> create_durable_directory(std::string path);

/// Locks a node's directory until the result is destroyed. Throws errc::storage_in_use if it is locked already.
[[nodiscard]] net::task<net::file> lock_directory(std::string directory);

/// Allocates `usual + growth` bytes, so that a snapshot can be written even if the disk fills up later. Returns an
/// empty string on success. If the disk has too little space, allocates fewer bytes and returns an error message.
[[nodiscard]] net::task<std::string> reserve_snapshot(std::string path, std::uint64_t usual,
                                                      std::uint64_t growth);

} // namespace phoenix::replication
