// Access to files on disks that may be full or damaged.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

namespace phoenix::replication {

/// Options for writing to a file that must exist, that is created if needed, or that is also emptied. Only its
/// owner can read a new file.
inline constexpr net::file_options write_existing{.access = net::file_access::read_write};
inline constexpr net::file_options write_or_create{
    .access = net::file_access::read_write, .creation = net::file_creation::if_missing, .permissions = 0600};
inline constexpr net::file_options write_truncated{.access = net::file_access::read_write,
                                                   .creation = net::file_creation::if_missing,
                                                   .truncate = true,
                                                   .permissions = 0600};

/// Reads like net::file::read_at(), but retries after an I/O error. If the disk still cannot read some blocks, returns
/// zeros in their place. The caller needs checksums to detect this. `from` and `to` must exist until the task ends.
[[nodiscard]] net::task<std::size_t> read_with_retry(const net::file& from, std::uint64_t at,
                                                     std::span<std::byte> to);

/// Opens an existing file for writing. Also throws ENOENT if the name has passed to a file with another
/// net::file::origin(), unless `origin` is 0.
[[nodiscard]] net::task<net::file> open_same_file(std::string path, std::uint64_t origin);

} // namespace phoenix::replication
