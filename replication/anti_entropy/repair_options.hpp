// Options of anti-entropy: how often nodes compare their objects, and how fast they repair differences.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication {

struct repair_options {
    /// Time between two comparisons with all peers. All nodes compare at the same cluster times, which are multiples of
    /// this interval. So use the same value on all nodes. If 0, this node starts no periodic comparisons.
    net::nanoseconds interval = std::chrono::seconds(30);

    /// Duration of one background scan, which checks the memory of every object; 0 turns the scan off.
    net::nanoseconds scrub_interval = std::chrono::hours(24);

    /// If more than this fraction of the objects differs, a node sends the hashes of all its objects, instead of
    /// sketches that show only the differences. The default minimizes the size of the messages.
    double divergence_threshold = 0.4;

    /// Maximum rate at which this node requests objects from each peer for repairs, in bytes per second.
    std::size_t bytes_per_second_max = 32UL * 1024 * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
