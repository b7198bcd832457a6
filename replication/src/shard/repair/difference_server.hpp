// The peer's side of difference_search.hpp: answers one step of a descent.
#pragma once

#include <phoenix/codec/detail/repair_messages.hpp>
#include <phoenix/net/task.hpp>

#include "shard/repair/repair_host.hpp"
#include "shard/repair/state_index.hpp"

#include <cstddef>
#include <functional>

namespace phoenix::replication {

/// A listed range overflows if the receiver has more objects in it. This keeps the reply within a frame.
[[nodiscard]] constexpr std::size_t compared_objects_max(std::size_t listed) noexcept {
    return 2 * listed + 32;
}

/// Compares the ranges of a request, a few in each turn. The reply names the differences for which `accept` returns
/// true, and counts the others. The index must be up to date at the start.
[[nodiscard]] net::task<codec::merkle_reply> compare_ranges(const state_index* ours, repair_host* host,
                                                            codec::merkle_request request,
                                                            std::function<bool(const difference&)> accept);

} // namespace phoenix::replication
