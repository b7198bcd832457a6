// Messages that compare the objects of two nodes, and repair differences.
//
//   const state_digest mine{.round = round, .scope = scope, .objects = 1000, .root = root};
//   const frame sent = encode(mine, bounds);
//
// An object's `name` is a hash of its type and key. Its `state` is a hash of its content. Sums are modulo 2^61 - 1.
// docs/reference/wire-clients.md defines these hashes and sums, and explains the comparison.
#pragma once

#include <phoenix/codec/detail/generated/repair.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::codec {

/// The largest name or sum.
inline constexpr std::uint64_t hash_max = (std::uint64_t{1} << 61) - 2;

/// Length of a name in bits.
inline constexpr unsigned name_bits = 61;

/// Maximum number of differences that one sketch can resolve.
inline constexpr std::size_t sketch_capacity_max = 20;

/// Maximum number of ranges in a `merkle_request`.
inline constexpr std::size_t merkle_ranges_max = 128;

} // namespace phoenix::codec
