// Counts each thread's allocations. The test program replaces `operator new` for this purpose.
#pragma once

#include <cstddef>

namespace phoenix::codec::testing {

[[nodiscard]] std::size_t allocations_so_far() noexcept;

/// Returns the size of the largest allocation since the last call, in bytes.
[[nodiscard]] std::size_t take_largest_allocation() noexcept;

} // namespace phoenix::codec::testing
