// The members of a cluster, and the object types and limits that each of them supports.
//
//   members known;
//   known.rows.push_back({.node = 7, .incarnation = 1'700'000'000'000'000, .types = ids});
//   const frame sent = encode(known, bounds);
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>

namespace phoenix::codec {

/// Returns a copy of `own` whose limits for frames, entries, keys and objects do not exceed the known limits of `to`.
[[nodiscard]] limits lowered(limits own, const member& to) noexcept;

} // namespace phoenix::codec
