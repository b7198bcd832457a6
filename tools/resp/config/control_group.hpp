// Derives the default of --memory-max from the memory limit of the process's control group (cgroup v1 or v2).
#pragma once

#include <phoenix/net/log.hpp>

#include <resp/commands/heap.hpp>

#include <cstddef>
#include <filesystem>
#include <string>

namespace resp {

struct memory_choice {
    /// 0 for no limit.
    std::size_t bytes = 0;
    /// A message for the log that gives the limit and its reason.
    std::string reason;
    phoenix::net::log_level level = phoenix::net::log_level::info;
};

/// Returns a third of the lowest limit among the process's group and its ancestors, but at least `memory_max_min`. Reads
/// /proc and the groups' files below `root`. Throws std::runtime_error if a file has no valid limit.
[[nodiscard]] memory_choice default_memory_max(const std::filesystem::path& root = "/");

} // namespace resp
