// The synchronization algorithms that Enes et al. compare, on Phoenix's own types and their encodings.
//
// Each node synchronizes with its neighbours once a second, right after its event, and each object is synchronized on
// its own. Messages arrive at once and are never lost. Only keys and encoded states count as bytes: the rivals pay
// nothing for frames, sequence numbers, acknowledgements or heartbeats.
#pragma once

#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/lww_map.hpp>

#include "workloads.hpp"

#include <cstdint>
#include <string>

namespace phoenix::bench::meshes {

using set_type = crdt::grow_set<std::string>;
using counter_type = crdt::grow_counter;
using map_type = crdt::lww_map<std::string, std::string>;

enum class algorithm : std::uint8_t {
    state_based, ///< sends the whole state
    /// Sends the join of the buffered deltas. A received delta is buffered as a whole if any part of it is new.
    classic_deltas,
    /// Never sends a delta back to its sender (BP), and buffers only the new part of a received delta (RR).
    bp_rr,
};

/// Runs a workload until all nodes have the same objects. Throws std::runtime_error if they never do.
[[nodiscard]] traffic run_rival(algorithm method, const topology& links, const workload& events);

} // namespace phoenix::bench::meshes
