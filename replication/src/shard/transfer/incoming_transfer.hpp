// Receives state transfers, one at a time. This node needs one if it lacks batches that its peers no longer keep.
//
//   incoming_transfer transfers(context, uncovered);
//   transfers.receive(now, peer, frame);
//   transfers.serve(now);                           // requests a transfer if this node needs one
//
// A peer that no longer keeps such a batch announces this in a `behind` frame. This node then requests a transfer from
// one of the peers that sent such a frame. A peer is incomplete if it has skipped objects or changes that this node can
// read (ack_exchange::is_complete). An incomplete peer is asked only if no other peer provides the missing data in
// time. An incomplete transfer is then better than none, since the skipped data may no longer exist on any node.
//
// A full sync is a transfer of all objects that the user has requested. Nothing depends on it, so it is refused
// whenever it could do harm. Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/status.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/progress/peer_link.hpp"
#include "shard/rejoin/rejoiner.hpp"
#include "shard/transfer/transfer_target.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

namespace phoenix::replication {

class incoming_transfer {
public:
    using sync_callback = std::function<void(const result<transfer_status>&)>;

    incoming_transfer(delta_context& context, rejoiner& rejoin) noexcept
        : context_(context), rejoin_(rejoin) {}

    [[nodiscard]] bool is_active() const noexcept { return target_.has_value(); }

    [[nodiscard]] bool is_active_from(const peer_link& peer) const noexcept {
        return target_ && target_->from() == peer.id;
    }

    /// Returns nothing unless a transfer from `peer` is active.
    [[nodiscard]] std::optional<transfer_status> status(net::monotonic_time now,
                                                        const peer_link& peer) const noexcept {
        return is_active_from(peer) ? std::optional(target_->status(now)) : std::nullopt;
    }

    /// Returns the batches that the active transfer from `peer` brings; null if there is no such transfer.
    [[nodiscard]] const batch_vector* find_vector(const peer_link& peer) const noexcept {
        return is_active_from(peer) ? &target_->has() : nullptr;
    }

    /// True if a transfer from a peer other than `peer` is active.
    [[nodiscard]] bool is_active_beside(const peer_link& peer) const noexcept {
        return target_ && target_->from() != peer.id;
    }

    /// Handles a `behind` frame or a frame of a transfer. Frames of transfers other than the current one are
    /// ignored. Throws std::system_error if the peer violated the protocol.
    void receive(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);

    /// Requests a transfer if this node needs one, and cancels a transfer that makes no progress. Returns the latest
    /// time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Makes the next serve() request all objects of a node. Calls `callback` once, perhaps before returning. The
    /// callback must neither throw nor use this object.
    void request_full_sync(node_id node, sync_callback callback);

    /// Forgets all completed transfers, so that the next transfer from a peer is not limited to the objects that have
    /// changed since the previous one. Must be called after this node has dropped its state.
    void reset() noexcept { completed_.clear(); }

    /// Must be called before ack_exchange::link_down().
    void link_down(net::monotonic_time now, const peer_link& gone);

private:
    /// The last completed transfer from a node. The next request asks only for later changes.
    struct completed {
        crdt::replica_id source;
        std::uint64_t until = 0;
    };

    struct sync_request {
        link_id link;
        sync_callback callback;
    };

    /// Returns the reason why a full sync from this peer is not safe, if there is one.
    [[nodiscard]] std::optional<errc> find_sync_obstacle(const peer_link& from) const;
    /// Reports the outcome of the full sync, if there is one from this peer.
    void finish_sync(net::monotonic_time now, const peer_link& from, std::optional<errc> failure);
    /// Joins the objects of a frame by calling join(changed), or holds them, and acknowledges the frame.
    template <class Join>
    void take(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame, Join join);
    /// True if a complete peer has batches that this node lacks.
    [[nodiscard]] bool is_fed() const;
    net::monotonic_time request_from(net::monotonic_time now, const peer_link& from);
    void receive_behind(const peer_link& from, const codec::received_frame& frame);
    void receive_begin(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    void receive_objects(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    void receive_part(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    void receive_end(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    /// Returns the active transfer if it has this id and comes from this peer, otherwise null.
    [[nodiscard]] transfer_target* find(const peer_link& from, std::uint64_t transfer) noexcept;
    void acknowledge(net::monotonic_time now, const peer_link& from, std::uint64_t messages);
    void advance_vector(const batch_vector& has);
    /// A stale node accepts a transfer only from a peer that has declared itself stale, too.
    void warn_if_stale(const peer_link& from);
    void cancel(net::monotonic_time now, const peer_link& from);
    /// The batches in `covering` contain all changes that the transfer has brought.
    void end(net::monotonic_time now, const batch_vector& covering);
    /// Requests a transfer from a peer whose `behind` frame lists batches that this node lacks. Returns the time for
    /// the next call of serve().
    net::monotonic_time request(net::monotonic_time now);
    void check() const noexcept;

    delta_context& context_;
    rejoiner& rejoin_;
    std::optional<transfer_target> target_;
    /// The requested full sync. If `target_` is set too, it is the transfer for this request.
    std::optional<sync_request> sync_;
    std::uint64_t requests_ = 0;
    /// The link of the last completed transfer. Peers take turns, since each may offer one transfer after another.
    link_id last_source_{};
    std::map<link_id, batch_vector> announced_;
    std::map<std::uint64_t, completed> completed_;
    /// True if the last completed transfer came from an incomplete peer. The version vector then covers changes that
    /// this node lacks, so the next transfer from a complete peer must contain all objects.
    bool lacks_objects_ = false;
    /// The earliest time to ask an incomplete peer for a transfer; `no_deadline` if there is no need to ask one. During
    /// a transfer, `no_deadline` means that the sender was complete when it was asked.
    net::monotonic_time incomplete_due_ = net::no_deadline;
};

} // namespace phoenix::replication
