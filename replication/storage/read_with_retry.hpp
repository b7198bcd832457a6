// Reads files from disks that may be damaged.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>

#include <cstddef>
#include <cstdint>
#include <span>

namespace phoenix::replication {

/// Reads like net::file::read_at(), but retries after an I/O error. If the disk still cannot read some blocks, returns
/// zeros in their place. The caller needs checksums to detect this. `from` and `to` must exist until the task ends.
[[nodiscard]] net::task<std::size_t> read_with_retry(const net::file& from, std::uint64_t at,
                                                     std::span<std::byte> to);

} // namespace phoenix::replication
