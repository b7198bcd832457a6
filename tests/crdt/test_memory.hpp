// Replaces `operator new` in this test binary, to count allocations and to make them fail.
#pragma once

#include <cstddef>

namespace phoenix::crdt::testing {

[[nodiscard]] std::size_t allocations() noexcept;

template <class Call>
[[nodiscard]] std::size_t allocations_of(Call&& call) {
    const std::size_t before = allocations();
    call();
    return allocations() - before;
}

/// Allows this thread a number of further allocations. The one after them throws. If `for_good` is true, all later
/// allocations throw, too.
void end_memory_after(int more, bool for_good) noexcept;

/// Lets allocations succeed again. Returns true if an allocation has failed.
bool restore_memory() noexcept;

} // namespace phoenix::crdt::testing
