// Lifts the first incarnation of a copy above a ban, such that it still tells the copy from others.
// node/early_writes.hpp has the reason.
#pragma once

#include <cstdint>

namespace phoenix::replication {

/// A lift adds a multiple of this step. So two copies are taken for one with a chance of one in a million, and the later
/// one is then refused.
inline constexpr std::uint64_t lifting_step = 1U << 20;

/// Precondition: `first <= ban`.
[[nodiscard]] constexpr std::uint64_t lifted_above(std::uint64_t first, std::uint64_t ban) noexcept {
    return first + ((ban - first) / lifting_step + 1) * lifting_step;
}

/// True if `later` equals `first`, or was lifted from it.
[[nodiscard]] constexpr bool is_same_copy(std::uint64_t first, std::uint64_t later) noexcept {
    return first != 0 && first <= later && (later - first) % lifting_step == 0;
}

} // namespace phoenix::replication
