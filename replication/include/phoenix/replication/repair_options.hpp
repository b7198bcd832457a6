// Options of anti-entropy: how often nodes compare their objects, and how fast they repair differences.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

/// The way in which two nodes find the differing objects, once the roots of their Merkle trees differ.
enum class repair_method : std::uint8_t {
    /// Sketches resolve subtrees where that is cheaper than descending. Objects are hashed by XXH3.
    tree_and_sketches,
    /// The nodes only descend the tree. Objects are hashed by SHA-256, so the root is a cryptographic hash of them all.
    tree,
};

struct repair_options {
    /// Time between two comparisons with all peers. All nodes compare at the same cluster times, which are multiples of
    /// this interval. So use the same value on all nodes. If 0, this node starts no periodic comparisons.
    net::nanoseconds interval = std::chrono::seconds(30);

    /// Duration of one background scan, which checks the memory of every object; 0 turns the scan off.
    net::nanoseconds scrub_interval = std::chrono::hours(24);

    /// If more than this fraction of a subtree's objects differs, a node lists their hashes instead of sending a
    /// sketch.
    double divergence_threshold = 0.4;

    /// Maximum rate at which this node requests objects from each peer for repairs, in bytes per second.
    std::size_t bytes_per_second_max = 32UL * 1024 * 1024;
    /// Use the same value on all nodes: two nodes with different methods cannot compare their objects.
    repair_method method = repair_method::tree_and_sketches;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
