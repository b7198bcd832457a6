// The topologies and workloads of V. Enes, P. S. Almeida, C. Baquero, J. Leitão, Efficient Synchronization of
// State-based CRDTs (ICDE 2019). Details that the paper leaves open follow the setup that its authors have published.
//
// Each node has one event a second, for 100 seconds. A workload is plain data, so all algorithms get the same writes.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::bench::meshes {

/// The neighbours of each node. Nodes are numbered from 0.
using topology = std::vector<std::vector<std::size_t>>;

[[nodiscard]] topology binary_tree(std::size_t nodes);

/// A ring in which each node is also linked to the nodes four places away, so it has four neighbours.
[[nodiscard]] topology partial_mesh(std::size_t nodes);

/// A write of one lattice element: an element of a set, a node's total in a counter, or an entry of a map.
struct element_write {
    enum class kind : std::uint8_t { add, increment, put };

    kind what = kind::add;
    std::string key;
    /// The element to add, or the key within the map.
    std::string item = {};
    std::string value = {};
};

struct event {
    /// The time since the start of the workload.
    std::chrono::microseconds at{0};
    std::size_t node = 0;
    /// Empty for an event that only reads.
    std::vector<element_write> writes = {};
};

/// Sorted by time. Each node has its events at a random, fixed offset within the second.
using workload = std::vector<event>;

/// Each event adds a new element of about 23 bytes to a grow-only set.
[[nodiscard]] workload grow_set_workload(std::size_t nodes);

[[nodiscard]] workload counter_workload(std::size_t nodes);

/// A map has 1,000 keys, which are divided among the nodes. Each event writes `percent` % of its node's keys.
[[nodiscard]] workload map_workload(std::size_t nodes, std::size_t percent);

/// A clone of Twitter with 10,000 users, who are drawn from a Zipf distribution with this exponent. 15 % of the events
/// follow a user, 35 % post to the timelines of all followers, and the rest read a timeline.
[[nodiscard]] workload retwis_workload(std::size_t nodes, double exponent);

/// The amount that all nodes have sent together.
struct traffic {
    std::uint64_t elements = 0;
    std::uint64_t bytes = 0;
};

} // namespace phoenix::bench::meshes
