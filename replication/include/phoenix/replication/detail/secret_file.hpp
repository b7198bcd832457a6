// The file with the secrets of a cluster, one on each line. Peers may use any of these secrets. This node uses the
// first, and tries the others if a peer rejects that secret. docs/operating/security.md describes how to change the
// secret.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

/// Parses the text of a secret file. White space around a secret is ignored, and empty lines
/// are skipped. Throws std::runtime_error, whose message never contains a secret.
[[nodiscard]] std::vector<std::string> parse_secrets(std::string_view text);

/// True if every user of this machine can read or change the file.
[[nodiscard]] bool is_open_to_all(const std::string& path);

/// Reads any small file or pipe that a flag names. Throws std::runtime_error, whose message starts with `flag`.
[[nodiscard]] std::string read_flag_file(const std::string& flag, const std::string& path,
                                         std::size_t bytes_max);

} // namespace phoenix::replication::detail
