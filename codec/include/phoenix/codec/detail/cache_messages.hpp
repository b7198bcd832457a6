// The messages of the cache: requests to a key's owner, the revocation of leases, and the promises that back an owner.
//
//   const rpc_body asked = encode(cache_request{.key = "price"});
//   const auto reply = decode<cache_reply>(answer.body, bounds);
//
// No duration is negative.
#pragma once

#include <phoenix/codec/detail/generated/cache.hpp>
