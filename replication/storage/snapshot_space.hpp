// Disk space that is allocated before a snapshot needs it.
#pragma once

#include <phoenix/net/task.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

/// Allocates `usual + growth` bytes, so that a snapshot can be written even if the disk fills up later. Returns an
/// empty string on success. If the disk has too little space, allocates fewer bytes and returns an error message.
[[nodiscard]] net::task<std::string> reserve_snapshot(std::string path, std::uint64_t usual,
                                                      std::uint64_t growth);

} // namespace phoenix::replication
