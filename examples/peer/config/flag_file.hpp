// Reads the small files that flags name.
#pragma once

#include <cstddef>
#include <string>

namespace resp {

/// Reads a file or a pipe. Throws std::runtime_error, whose message starts with `flag`.
[[nodiscard]] std::string read_flag_file(const std::string& flag, const std::string& path,
                                         std::size_t bytes_max);

} // namespace resp
