// The monotonic clock of the real machine, for code that runs beside a loop and cannot ask it.
#pragma once

#include <phoenix/net/time.hpp>

namespace phoenix::net::detail {

/// Reads the clock of all loops that are not simulated. Thread-safe.
[[nodiscard]] monotonic_time machine_time() noexcept;

} // namespace phoenix::net::detail
