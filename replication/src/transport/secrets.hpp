// The secrets of a cluster: their text in a file, and the keys that are derived from them. client_key_of() is declared
// in options.hpp.
#pragma once

#include <phoenix/replication/detail/sha256.hpp>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

inline constexpr std::size_t secret_bytes_min = 16;
inline constexpr std::size_t secret_file_bytes_max = 128UL * 1024;

/// Parses the text of a file with one secret on each line. White space around a secret is ignored, and empty lines are
/// skipped. Throws std::runtime_error, whose message never contains a secret.
[[nodiscard]] std::vector<std::string> parse_secrets(std::string_view text);

/// Returns true if `secret` begins like a result of client_key_of().
[[nodiscard]] bool is_client_key(std::string_view secret) noexcept;

/// Returns the client key in a text, without the white space and the byte order mark of its file. Returns any other
/// secret unchanged. Throws errc::invalid_options if the key is incomplete.
[[nodiscard]] std::string clean_client_key(std::string_view text);

/// Returns the key of the hashes that compare objects, for a secret or a client key.
[[nodiscard]] digest256 repair_key_of(std::string_view cluster, std::string_view secret);

} // namespace phoenix::replication
