// The members of a cluster, and the object types that each of them supports.
//
//   members known;
//   known.rows.push_back({.node = 7, .incarnation = 1'700'000'000'000'000, .types = ids});
//   const frame sent = encode(known, bounds);
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
