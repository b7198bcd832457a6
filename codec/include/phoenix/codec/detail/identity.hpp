// Identities of nodes, entries of version vectors, and timestamps.
//
//   const identity here{7, 1'700'000'000'000'000};  // node 7, started at this time
//   const vector_entry seen{here, 42};              // all batches of `here` from 1 to 42
//
// Identities and vector entries have the same layout in memory as on the wire.
#pragma once

#include <phoenix/codec/detail/generated/common.hpp>

#include <type_traits>

namespace phoenix::codec {

static_assert(sizeof(vector_entry) == 24 && std::is_trivially_copyable_v<vector_entry>);

} // namespace phoenix::codec
