// The upper bound for numbers that peers report.
#pragma once

#include <cstdint>

namespace phoenix::replication {

/// The highest valid batch number, incarnation and time (in microseconds). The sum of two such values fits in 64 bits.
inline constexpr std::uint64_t number_max = std::uint64_t{1} << 62;

} // namespace phoenix::replication
