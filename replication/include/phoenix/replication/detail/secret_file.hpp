// Files with secrets, keys and passwords that the flags of a program name.
#pragma once

#include <cstddef>
#include <string>

namespace phoenix::replication::detail {

/// True if every user of this machine can read or change the file.
[[nodiscard]] bool is_open_to_all(const std::string& path);

/// Reads any small file or pipe that a flag names. Throws std::runtime_error, whose message starts with `flag`.
[[nodiscard]] std::string read_flag_file(const std::string& flag, const std::string& path,
                                         std::size_t bytes_max);

} // namespace phoenix::replication::detail
