// Upper bounds that keep sums from overflowing.
#pragma once

#include <algorithm>
#include <cstdint>

namespace phoenix::replication {

/// The highest valid batch number, incarnation and time (in microseconds). The sum of two such values fits in 64 bits.
inline constexpr std::uint64_t number_max = std::uint64_t{1} << 62;

/// A start time in the year 2103, in microseconds since 1970. A node's incarnations up to this one are always valid.
inline constexpr std::uint64_t usual_incarnation_max = 4'200'000'000'000'000;

/// Returns the highest incarnation that a node may have at a time, in microseconds since 1970. The limit grows, so that
/// a node can exceed any incarnation that its peers have accepted.
[[nodiscard]] constexpr std::uint64_t incarnation_max_at(std::uint64_t time_us) noexcept {
    return usual_incarnation_max + std::min(time_us, usual_incarnation_max) / 16;
}

/// Returns the incarnation for a start time. It is valid even if the clock is centuries ahead.
[[nodiscard]] constexpr std::uint64_t incarnation_at(std::uint64_t time_us) noexcept {
    return std::max<std::uint64_t>(time_us % usual_incarnation_max, 1);
}

/// Caps a size from an option at 2^40. An option may have its largest value to mean "unlimited".
[[nodiscard]] constexpr std::uint64_t capped(std::uint64_t size) noexcept {
    return std::min(size, std::uint64_t{1} << 40);
}

} // namespace phoenix::replication
