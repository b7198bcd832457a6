// Counts the copies of batches, as a wait for a consistency level does.
#pragma once

#include "shard/progress/shard_membership.hpp"

#include <algorithm>
#include <cstddef>

namespace phoenix::replication::testing {

/// Returns the number of other nodes that have joined all of `batches`, and have skipped nothing.
[[nodiscard]] inline std::size_t count_holders(const shard_membership& others,
                                               const crdt::version_vector& batches) {
    return static_cast<std::size_t>(std::ranges::count_if(others.peers().all(), [&](const auto& each) {
        return batches.leq(each.second.has) && others.has_applied_all(node_id(each.first));
    }));
}

} // namespace phoenix::replication::testing
