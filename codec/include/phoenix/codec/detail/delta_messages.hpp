// Acks, which list the batches that a node has joined (merged), and the messages that control a state transfer.
//
//   const frame sent = encode(ack{.has = vector}, bounds);
//
// A version vector has at most one entry per origin, and is sorted by origin. codec/schema/delta.fbs explains acks and
// transfers.
#pragma once

#include <phoenix/codec/detail/generated/delta.hpp>
#include <phoenix/codec/detail/identity.hpp>

#include <cstdint>

namespace phoenix::codec {

/// A special value of transfer_request::since. It requests all objects, even those that the requester's version vector
/// covers.
inline constexpr std::uint64_t since_ever = ~std::uint64_t{0};

} // namespace phoenix::codec
