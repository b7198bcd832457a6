// Finds the objects that differ between this side and a peer, by a descent in their Merkle trees.
//
//   const merkle_call ask = [&](const codec::merkle_request& request) { return call(merkle_method, request); };
//   co_await find_differences(&index, options, ask, [&](field_element key_hash) { ... });
//
// The search requests the hashes of a subtree's children, and continues with those that differ. For a small subtree, it
// sends a list of its objects instead, and the peer names those that differ. difference_server.hpp is the peer's side,
// and state_index.hpp explains key hashes.
//
// If the index has sketches (key_sketch.hpp), they end the descent early. The first request is a sketch of all objects,
// which resolves up to 20 differences. Later, the share of equal children shows how many differences the others have.
// Neighbouring children then share a sketch of just that capacity. If a sketch overflows, the descent goes on.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/merkle_tree.hpp>

#include "shard/repair/state_index.hpp"

#include <cstdint>
#include <functional>

namespace phoenix::replication {

/// Sends a request to the peer, and returns its reply. The request outlives the task.
using merkle_call = std::function<net::task<codec::merkle_reply>(const codec::merkle_request&)>;

struct search_options {
    /// The limit for each request and each reply.
    std::uint32_t frame_bytes_max;
    /// Only the objects in this range are compared.
    key_range part = {};
    /// If more than this fraction of a subtree's objects differs, their hashes are listed instead of sketched.
    double threshold = 0.4;
};

/// Calls `found` with the key hash of each differing object. The index must be up to date at the start, and whenever
/// `ask` returns. It may change in between; at worst, a difference is then missed until the next search. Throws
/// errc::protocol_violation if a reply does not fit its request, and errc::limit_exceeded if too many ranges differ.
/// `pause` is awaited between the steps of computing a sketch, and must leave the index up to date, like `ask`. A caller
/// that may block its loop needs none.
[[nodiscard]] net::task<> find_differences(const state_index* ours, search_options options, merkle_call ask,
                                           std::function<void(field_element)> found,
                                           std::function<net::task<>()> pause = {});

} // namespace phoenix::replication
