// Watermarks: the batches whose removals a node has collected. This protocol notifies peers that lack such batches.
//
//   watermarks marks(acks, sources, frames);
//   node.add(marks);                                // before the replicator
//   marks.raise(stable);                            // before anything is forgotten
//   if (const peer_link* const source = marks.find_source()) { ... }    // this node must load again
//
// A watermark is a version vector that all members had joined when a node forgot removals. A peer that lacks these
// batches is new, or was not a member at that time. Instead of batches, such a peer receives the watermark and then a
// state transfer. A stale node (state_sources.hpp) refuses this transfer, since merging the transfer into the stale
// state would keep removed data alive. The stale node instead hands over its own changes, drops its state, and loads
// again.
//
// A node usually has one watermark. It has several after a merge of clusters that had each forgotten data
// independently. Combining these watermarks into one would make the nodes on both sides look stale. Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/rejoin/state_sources.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

/// Returns the frames of one watermark.
[[nodiscard]] std::vector<codec::frame> encode_watermark(const batch_vector& mark,
                                                         const codec::limits& frames);

class watermarks final : public protocol {
public:
    /// All arguments must outlive the protocol.
    watermarks(ack_exchange& acks, const state_sources& sources, const codec::limits& frames) noexcept
        : acks_(acks), sources_(sources), frames_(frames) {}

    [[nodiscard]] std::string_view name() const noexcept override { return "gc"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    /// Also updates peer_link::lacks_watermark and peer_link::has_further_watermark.
    void tick(net::monotonic_time now, protocol_output& out) override;

    /// Adds `mark`, and drops the watermarks that it covers. Precondition: this node has joined the batches in `mark`.
    void raise(batch_vector mark);

    /// Drops all watermarks. Precondition: the node has no links.
    void clear() noexcept { own_.clear(); }

    [[nodiscard]] const std::vector<batch_vector>& all() const noexcept { return own_; }

    /// True if a watermark contains this batch.
    [[nodiscard]] bool covers(const crdt::replica_id& origin, std::uint64_t number) const noexcept;

    /// False if this node is stale for a watermark of the peer. Exception: if each node is stale for the other, neither
    /// could reload, so they exchange their changes. Removals that only one of them has collected are then lost.
    [[nodiscard]] bool accepts_transfer(link_id from) const;

    /// Returns the version vector `has`, joined with each watermark of the peer that this node lacks.
    [[nodiscard]] batch_vector with_marks_of(link_id link, batch_vector has) const;

    /// If this node is stale for a peer, returns the replicas whose changes the peer may lack. This node must not send
    /// live data from any other replica, since that data may have been removed. Without `link`, considers all peers.
    [[nodiscard]] std::optional<std::vector<crdt::replica_id>>
    writers_to_hand_over(std::optional<link_id> link = {}) const;

    /// True for an open copy of a placed shard that has no other members, and expects none to return.
    [[nodiscard]] bool is_only_copy() const;

    /// Returns true if this node has peers, and knows for each of them whether it is stale; or if it has the only copy.
    /// Otherwise, asks the peers in the next acks. Their answers cause a tick.
    [[nodiscard]] bool probe_staleness();

    /// Returns the peer from which this node must reload, or null. That peer is in the phase `open`. No reload is
    /// needed while another peer still has the missing removals.
    [[nodiscard]] const peer_link* find_source() const;

private:
    struct link_state {
        /// The value of `revision_` when the peer was last told the watermarks that it lacks.
        std::uint64_t sent_revision = 0;
        /// The peer's watermarks that this node lacks. `partial` holds a watermark whose frames are still arriving.
        std::vector<batch_vector> theirs = {};
        batch_vector partial = {};
        bool is_peer_stale = false;
        bool has_sent_stale = false;
        /// A watermark can precede the ack of its batches, but not the answer to this probe (probe_log.hpp).
        std::uint64_t probe = 0;

        /// True if the peer has reported all batches in `theirs`.
        [[nodiscard]] bool is_backed_by(const peer_link& peer) const;
    };

    [[nodiscard]] bool is_stale_for(const link_state& link) const;
    [[nodiscard]] bool can_catch_up_with(const batch_vector& mark) const;
    /// Returns true if the link must be served again when a version vector changes.
    bool serve(peer_link& peer, link_state& link, protocol_output& out);

    ack_exchange& acks_;
    const state_sources& sources_;
    const codec::limits& frames_;
    /// This node's watermarks. None covers another, and this node has joined all their batches.
    std::vector<batch_vector> own_;
    std::uint64_t revision_ = 1;
    std::map<link_id, link_state> links_;
    /// False while this node and all its peers have each other's watermarks.
    bool is_unsettled_ = false;
};

} // namespace phoenix::replication
