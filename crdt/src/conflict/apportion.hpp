// Divides an integer into integer parts, in proportion to given weights as far as rounding allows.
//
//   apportion(10, std::vector<std::uint64_t>{1, 1, 1});    // 4, 3, 3
//
// Uses the Hamilton (or Hare-Niemeyer) method. Each part first gets its exact share, rounded down. The leftover units
// then go, one each, to the parts with the largest remainders. Earlier parts win ties. The parts add up to `whole`. If
// `whole` is at most the sum of the weights, no part exceeds its weight. Takes O(n log n) time.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace phoenix::crdt::conflict {

/// Throws errc::invalid_operation if all weights are 0, and errc::counter_overflow if their sum exceeds 64 bits.
[[nodiscard]] std::vector<std::uint64_t> apportion(std::uint64_t whole,
                                                   std::span<const std::uint64_t> weights);

} // namespace phoenix::crdt::conflict
