// The id of a data directory. Together with the node id, it identifies a member of a Raft group.
//
// The file with the id also records its own inode and creation time, so a copy of the directory is recognized.
#pragma once

#include <phoenix/net/task.hpp>

#include <cstdint>
#include <optional>
#include <string>

namespace phoenix::replication::raft {

/// Returns nullopt if the directory has no id, or is a copy of another directory. The node must then join its groups
/// as a new member, since the old member may have made promises that are not recorded in this directory.
[[nodiscard]] net::task<std::optional<std::uint64_t>> read_disk_id(std::string folder);

/// Returns the id of the original if the directory is a copy; otherwise nullopt.
[[nodiscard]] net::task<std::optional<std::uint64_t>> read_copied_disk_id(std::string folder);

/// Gives the directory a new id.
[[nodiscard]] net::task<> write_disk_id(std::string folder, std::uint64_t id);

} // namespace phoenix::replication::raft
