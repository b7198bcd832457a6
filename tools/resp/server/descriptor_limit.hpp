// The file descriptors of the process, and its limit on them.
#pragma once

#include <cstddef>

namespace resp {

/// Raises the soft limit (RLIMIT_NOFILE) to fit `wanted` clients, as far as the hard limit allows.
/// Returns how many of these clients fit after the program's own descriptors are reserved. The result is at least 1.
[[nodiscard]] std::size_t make_room_for_clients(std::size_t wanted) noexcept;

/// Opens /dev/null in place of each standard stream that is closed. Otherwise, a socket could get the descriptor of
/// that stream, and receive its output.
void keep_standard_streams() noexcept;

} // namespace resp
