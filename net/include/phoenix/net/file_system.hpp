// Renames, removes and lists files without blocking the loop.
//
//   co_await rename_file("snapshot.tmp", "snapshot");     // readers see the old file or the new one
//   co_await sync_directory(".");                         // makes the new name durable
//
// A change in a directory is durable only after a call of sync_directory() for this directory. All functions throw
// std::system_error: an error of the kernel, errc::canceled, errc::no_thread, or EINVAL if a path is empty or contains
// a zero byte. If a task is cancelled after its operation has begun, it waits until the operation completes or is
// interrupted.
#pragma once

#include <phoenix/net/task.hpp>

#include <string>
#include <vector>

namespace phoenix::net {

/// Renames a file. If `to` exists, it is replaced atomically. Throws EXDEV if the paths are on different file systems.
[[nodiscard]] task<> rename_file(std::string from, std::string to);

/// Removes a name of a file. The data is deleted when the file has no name left and no process has it open.
[[nodiscard]] task<> remove_file(std::string path);

/// Makes earlier creations, renames and removals in a directory durable.
[[nodiscard]] task<> sync_directory(std::string path);

/// Creates a directory. Its parent must exist.
[[nodiscard]] task<> create_directory(std::string path);

/// Returns the names in a directory, without "." and "..", sorted by their bytes.
[[nodiscard]] task<std::vector<std::string>> list_directory(std::string path);

} // namespace phoenix::net
