// Upper bounds that keep sums from overflowing.
#pragma once

#include <algorithm>
#include <cstdint>

namespace phoenix::replication {

/// The highest valid batch number, incarnation and time (in microseconds). The sum of two such values fits in 64 bits.
inline constexpr std::uint64_t number_max = std::uint64_t{1} << 62;

/// Caps a size from an option at 2^40. An option may have its largest value to mean "unlimited".
[[nodiscard]] constexpr std::uint64_t capped(std::uint64_t size) noexcept {
    return std::min(size, std::uint64_t{1} << 40);
}

} // namespace phoenix::replication
