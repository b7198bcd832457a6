// Options for the acknowledgement of batches, and time limits for starting and stopping a node.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication {

struct ack_options {
    /// Delay between joining a batch and reporting it to peers. The batch's sender gets the ack earlier on request,
    /// or when this node sends it a batch.
    net::nanoseconds interval = std::chrono::milliseconds(20);

    /// A node repeats its whole version vector in pages of 1024 entries. This is the interval between two pages.
    net::nanoseconds repeat_interval = std::chrono::seconds(5);

    /// A node with more links than this reports to its peers in turns, except to the sender of a batch. A round of n
    /// turns takes n^2 times `interval`, and at most `repeat_interval`.
    std::size_t links_per_turn = 8;
    /// Maximum number of other nodes. If a peer reports more nodes, its link is closed.
    std::size_t nodes_max = 1024UL * 1024;

    /// Maximum number of replicas (incarnations of nodes) that have ever made a batch. If a peer reports more replicas,
    /// its link is closed.
    std::size_t origins_max = 1024UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

/// The time limits let a node finish loading without some of its peers. A node without data of its own also needs
/// evidence, however long that takes (docs/reference/guarantees.md, "Starting and stopping").
struct loading_options {
    /// Maximum time to wait for links to all configured peers.
    net::nanoseconds links_max = std::chrono::seconds(10);
    /// Used instead of `links_max` if a linked peer is open (not loading or stopping), or if no peers are configured.
    net::nanoseconds links_max_beside_open = std::chrono::seconds(3);
    /// Maximum time to wait for a linked peer that makes no progress: it sends no ack, no answer, or none of the
    /// batches that it has reported.
    net::nanoseconds stall_max = std::chrono::seconds(10);
    /// Used instead of `stall_max` for a peer that has reported, as long as no open peer has delivered its data. Keep
    /// it above twice delta_options::stall_max, which a transfer can take to start.
    net::nanoseconds stall_max_of_source = std::chrono::seconds(30);
    /// Lets a node without data of its own finish loading without evidence, after the time limits above. It may then
    /// serve an empty state in place of the cluster's data. Such a start is logged and counted.
    bool is_lenient = false;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

struct life_cycle_options {
    loading_options loading;
    /// Maximum time that a stopping node waits for a peer to take over its data.
    net::nanoseconds handover_max = std::chrono::seconds(8);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
