// The handover of a stopping node: decides when its process may end.
//
//   handover stop(acks, met);
//   co_await steps.until([&] { return stop.is_done(named); }, deadline);
//
// The process may end once a peer has everything that this node had when the handover began. That peer must not be
// stopping itself. The node waits a limited time for such a peer. It does not wait if all other nodes are stopping,
// too; this means all configured peers, and all nodes that were ever linked to this one, except former members.
// Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/peer_table.hpp"

#include <cstdint>
#include <functional>
#include <set>
#include <utility>

namespace phoenix::replication {

class handover {
public:
    /// `met` contains the nodes linked so far. `acks` must outlive this object. Precondition: no pending changes.
    handover(const ack_exchange& acks, std::set<node_id> met)
        : acks_(acks), met_(std::move(met)), wanted_(acks.joined()) {}

    /// Records that a link went down. If the peer was stopping, it is not expected to return.
    void link_down(const peer_link& link);

    [[nodiscard]] bool is_done(const named_peers& named) const;

    /// Returns true if a peer that is not stopping has joined everything that this node had.
    [[nodiscard]] bool is_delivered() const;

    /// Returns how many of the batches to hand over are not known to have reached any linked node. Leftovers count
    /// as one batch.
    [[nodiscard]] std::uint64_t undelivered() const;

    /// Returns how many of the batches in `wanted` are neither in `elsewhere`, nor known to have reached the peer on a
    /// link that `counts`. A node can ask this before it stops.
    [[nodiscard]] static std::uint64_t undelivered(const ack_exchange& acks, const batch_vector& wanted,
                                                   batch_vector elsewhere,
                                                   const std::function<bool(const peer_link&)>& counts);

    /// True if the peer on this link can take data over: it is no guest, is not stopping, and no later process
    /// has replaced it.
    [[nodiscard]] static bool can_take_over(const ack_exchange& acks, const peer_link& link);

    [[nodiscard]] bool is_everybody_stopping(const named_peers& named) const;

private:
    /// Adds the batches that the peer on a link has. It has all of its own that are in `wanted`.
    static void add_holdings(const ack_exchange& acks, const peer_link& link, const batch_vector& wanted,
                             batch_vector& to);
    void check() const noexcept;

    const ack_exchange& acks_;
    /// Nodes that were linked before the handover began, except those in `ended_`.
    std::set<node_id> met_;
    /// Nodes that were stopping and went down after this handover began, and the batches that they had.
    std::set<node_id> ended_;
    batch_vector at_ended_;
    batch_vector wanted_;
};

} // namespace phoenix::replication
