// Finds the linked peers that keep a node loading without making progress.
//
//   stall_watch stalls(acks, options, now);
//   stalls.update(now);                             // after each tick, and at the time next()
//   if (stalls.is_stalled(node)) { ... }            // loading does not wait for this peer
//
// A peer owes an answer to this node's probe, and then the batches that it has reported. Its time runs only while it
// is linked, and a new link or incarnation does not reset it. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"

#include <cstdint>
#include <map>
#include <string_view>

namespace phoenix::replication {

/// The ids of stalled peers, each with a phrase such as "has sent no report". The phrases are literals.
using stalled_peers = std::map<std::uint64_t, std::string_view>;

class stall_watch {
public:
    /// `acks` must outlive this object.
    stall_watch(const ack_exchange& acks, const loading_options& options, net::monotonic_time now) noexcept
        : acks_(acks), options_(options), updated_(now) {}

    /// Returns true if stalled() has changed.
    bool update(net::monotonic_time now);

    /// Records progress that version vectors do not show yet: by one peer, or on behalf of all if `node` is 0.
    void record_progress(node_id node) noexcept;

    [[nodiscard]] const stalled_peers& stalled() const noexcept { return stalled_; }

    [[nodiscard]] bool is_stalled(node_id node) const noexcept { return stalled_.contains(node); }

    /// The latest time for the next update().
    [[nodiscard]] net::monotonic_time next() const noexcept;

private:
    struct link_progress {
        /// The batches that the peer had at some moment. They are replaced only once all have arrived, so that newer
        /// writes do not count as progress.
        batch_vector awaited;
        /// The number of awaited batches that were missing at the last update.
        std::uint64_t missing = 0;
        /// True once this node has had everything that the peer had at some moment.
        bool has_delivered = false;
    };

    /// Returns true if the peer owes nothing, or if awaited batches have arrived.
    [[nodiscard]] bool advance(const peer_link& link, link_progress& progress) const;
    [[nodiscard]] std::uint64_t count_missing(const batch_vector& batches) const noexcept;

    const ack_exchange& acks_;
    loading_options options_;
    net::monotonic_time updated_;
    std::map<link_id, link_progress> links_;
    /// The time for which each node has been linked without progress.
    std::map<std::uint64_t, net::nanoseconds> idle_;
    stalled_peers stalled_;
};

} // namespace phoenix::replication
