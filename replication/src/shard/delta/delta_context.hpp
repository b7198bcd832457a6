// The state shared by the parts of the replicator.
#pragma once

#include <phoenix/crdt/detail/buffer_builder.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"
#include "shard/delta/block_record.hpp"
#include "shard/delta/corruption_check.hpp"
#include "shard/delta/joined_batches.hpp"
#include "shard/delta/watermarks.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/change_history.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <set>

namespace phoenix::replication {

/// Each part keeps a reference to the context. The replicator owns all referenced objects except the store and
/// the member list.
struct delta_context {
    /// The most bytes that a node holds back in order to join them in one step.
    [[nodiscard]] std::size_t atomic_bytes_max() const noexcept {
        return std::min<std::size_t>(options.atomic_batch_bytes_max, options.frames.object_bytes_max);
    }

    object_store& objects;
    const delta_options& options;
    joined_batches& joined;
    ack_exchange& acks;
    change_history& history;
    member_list& members;
    protocol_output& out;
    delta_counters& counters;
    corruption_check corruption = {};
    /// The memory of large deltas and objects that arrive in parts. The log evicts batches in bursts, so the
    /// memory that is kept for reuse is in proportion to the log.
    crdt::buffer_allocator buffers{options.buffer_bytes_max / 2};
    /// For each origin other than this process, the links whose peers have subscribed to its batches.
    std::map<crdt::replica_id, std::set<link_id>> subscribers = {};
    block_record blocks{joined.vector};
    watermarks marks{objects, joined.vector, history};
};

} // namespace phoenix::replication
