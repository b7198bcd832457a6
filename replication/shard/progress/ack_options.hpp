// Options for reports, the messages with which nodes acknowledge batches.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>

namespace phoenix::replication {

struct ack_options {
    /// Delay between joining a batch and reporting it to peers. The batch's sender gets the report earlier on request,
    /// or when this node sends it a batch.
    net::nanoseconds interval = std::chrono::milliseconds(20);

    /// A node repeats its whole version vector in pages of 1024 entries. This is the interval between two pages.
    net::nanoseconds repeat_interval = std::chrono::seconds(5);

    /// Maximum number of other nodes. If a peer reports more nodes, its link is closed.
    std::size_t nodes_max = 1024UL * 1024;

    /// Maximum number of replicas (incarnations of nodes) that have ever made a batch. If a peer reports more replicas,
    /// its link is closed.
    std::size_t origins_max = 1024UL * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
