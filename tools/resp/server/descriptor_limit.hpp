// The limit on the file descriptors of the process.
#pragma once

#include <cstddef>

namespace resp {

/// Raises the soft limit (RLIMIT_NOFILE) to fit `wanted` clients, as far as the hard limit allows.
/// Returns how many of these clients fit after the program's own descriptors are reserved. The result is at least 1.
[[nodiscard]] std::size_t make_room_for_clients(std::size_t wanted) noexcept;

} // namespace resp
