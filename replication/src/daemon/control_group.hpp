// Derives the default of --memory-max from the memory limit of the process's control group (cgroup v1 or v2).
#pragma once

#include <phoenix/net/log.hpp>

#include <cstddef>
#include <filesystem>
#include <string>

namespace phoenix::replication::detail {

/// The range of a memory limit other than 0.
inline constexpr std::size_t memory_max_min = std::size_t{16} << 20;
inline constexpr std::size_t memory_max_max = std::size_t{1} << 60;

struct memory_choice {
    /// 0 for no limit.
    std::size_t bytes = 0;
    /// A message for the log that gives the limit and its reason.
    std::string reason;
    net::log_level level = net::log_level::info;
};

/// Returns a third of the lowest limit among the process's group and its ancestors, but at least `memory_max_min`. Reads
/// /proc and the groups' files below `root`. Throws std::runtime_error if a file has no valid limit.
[[nodiscard]] memory_choice default_memory_max(const std::filesystem::path& root = "/");

} // namespace phoenix::replication::detail
