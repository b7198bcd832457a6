// The messages of the cache: requests to a key's owner, the revocation of leases, and the promises that back an owner.
//
//   const rpc_body asked = encode(cache_request{.key = "price"});
//   const auto reply = decode<cache_reply>(answer.body, bounds);
//
// Apart from the hello, send them only to peers that have sent their hello. No duration is negative.
#pragma once

#include <phoenix/codec/detail/generated/cache.hpp>
