// The file descriptors of the process.
#pragma once

#include <cstdint>

namespace bench {

/// Opens /dev/null in place of each standard stream that is closed. Otherwise, a socket could get the descriptor of the
/// standard output, and the results would be written to that socket.
void keep_standard_streams() noexcept;

/// Returns the number of connections that the process may have. Raises its soft limit on open files first.
[[nodiscard]] std::uint64_t connections_max() noexcept;

} // namespace bench
