// An accrual failure detector: estimates from a peer's earlier heartbeats how unusual its present silence is.
//
//   detector.link_up(now, peer);
//   detector.heartbeat_received(now, peer);         // a ping of the session
//   if (detector.is_suspected(now, peer.node)) { ... prefer another node ... }
//
// phi is -log10 of the probability that a heartbeat is as late as this one, for normally distributed intervals. With
// regular heartbeats, a peer is suspected about 1.85 s after its last one.
//
// The verdict is local: a suspected node may be alive and reachable through other nodes, and a node that was never
// linked to this one is never suspected. A suspicion removes no member and ends no link. A node passes its detector to
// each service. Not thread-safe.
//
// Source: N. Hayashibara, X. Défago, R. Yared, T. Katayama, The φ Accrual Failure Detector (2004).
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

namespace phoenix::replication {

class failure_detector {
public:
    static constexpr double phi_max = 300;
    /// A node is suspected while its phi is at least this value.
    static constexpr double threshold = 8;
    /// The number of intervals that are kept for each peer.
    static constexpr std::size_t samples_max = 100;
    /// Beyond this number of nodes, the detector forgets the unlinked node that has been silent for longest.
    static constexpr std::size_t nodes_max = 1024;

    /// `interval` is the longest time between two heartbeats that this node sends. The detector assumes the same
    /// interval for a peer until it has measured that peer's intervals.
    explicit failure_detector(net::nanoseconds interval) noexcept : interval_(interval) {}

    /// Counts a new link as a sign of life. A later incarnation starts with an empty history. All functions ignore
    /// earlier incarnations.
    void link_up(net::monotonic_time now, const crdt::replica_id& peer);

    /// Keeps the history, so phi continues to rise. A link that returns quickly causes no suspicion.
    void link_down(net::monotonic_time now, const crdt::replica_id& peer) noexcept;

    void heartbeat_received(net::monotonic_time now, const crdt::replica_id& peer) noexcept;

    /// Records that this node is running. If this call is overdue, the node's own process was stalled, and the delay
    /// does not count as silence of the peer.
    void heartbeat_sent(net::monotonic_time now, const crdt::replica_id& peer) noexcept;

    /// Returns a value from 0 to `phi_max`; 0 for a node without a history.
    [[nodiscard]] double phi(net::monotonic_time now, node_id node) const noexcept;

    [[nodiscard]] bool is_suspected(net::monotonic_time now, node_id node) const noexcept {
        return phi(now, node) >= threshold;
    }

private:
    struct history {
        std::uint64_t incarnation = 0;
        /// The time of the last sign of life, plus the duration of this node's stalls since then.
        net::monotonic_time heard{};
        /// The latest time for the next heartbeat_sent(); `no_deadline` without a link.
        net::monotonic_time own_due = net::no_deadline;
        /// False if `heard` is not the exact time of a heartbeat, in which case the next interval is not a valid
        /// sample.
        bool is_exact = false;
        /// A ring of the latest intervals, in seconds. Not empty; its capacity is `samples_max`.
        std::vector<float> intervals;
        std::size_t oldest = 0;
        double mean = 0;
        double deviation = 0;

        void add(net::nanoseconds interval) noexcept;
        void discount_stall(net::monotonic_time now) noexcept;
    };

    [[nodiscard]] history* find_linked(const crdt::replica_id& peer) noexcept;
    void evict_oldest() noexcept;

    const net::nanoseconds interval_;
    std::map<node_id, history> nodes_;
};

} // namespace phoenix::replication
