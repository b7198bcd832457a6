// Identities of nodes, entries of version vectors, and timestamps.
//
//   const identity here{7, 1'700'000'000'000'000};  // node 7, started at this time
//   const vector_entry seen{here, 42};              // all batches of `here` from 1 to 42
//
// Identities and vector entries have the same layout in memory as on the wire.
#pragma once

#include <compare>
#include <cstdint>
#include <type_traits>

namespace phoenix::codec {

/// One run of a node. At each start, the node takes a new incarnation number, and numbers its batches from 1 again.
struct identity {
    std::uint64_t node = 0;
    std::uint64_t incarnation = 0;

    friend auto operator<=>(const identity&, const identity&) = default;
};

/// All batches of `origin` from 1 to `number`.
struct vector_entry {
    identity origin = {};
    std::uint64_t number = 0;

    friend auto operator<=>(const vector_entry&, const vector_entry&) = default;
};

/// A hybrid logical time: microseconds since 1970 UTC, and a counter that orders events with equal microseconds.
struct stamp {
    std::uint64_t wall_us = 0;
    std::uint32_t logical = 0;

    friend auto operator<=>(const stamp&, const stamp&) = default;
};

static_assert(sizeof(vector_entry) == 24 && std::is_trivially_copyable_v<vector_entry>);

} // namespace phoenix::codec
