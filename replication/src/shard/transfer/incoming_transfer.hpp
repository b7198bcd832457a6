// Receives state transfers, one at a time. This node needs one if it lacks batches that its peers no longer keep.
//
//   incoming_transfer transfers(context, rejoin, request_tick);
//   children.spawn(transfers.run());
//   transfers.receive(now, peer, frame);
//   transfers.serve(now);                           // in each tick
//
// A peer that no longer keeps such a batch announces this in a `behind` frame. This node then requests a transfer from
// one of the peers that sent such a frame. A peer is incomplete if it has skipped objects or changes that this node can
// read (ack_exchange::is_complete). An incomplete peer is never asked: its vector would make this node skip the
// missing changes, and its watermark would remove them.
//
// If this node lacks the sender's watermark, the transfer ends with a *sweep* of the objects that were not sent
// (shard/delta/watermarks.hpp). That can take many turns.
//
// Objects that may show a part of a block (shard/delta/block_record.hpp) are held back, so that the node stays ready.
// The end of the transfer then joins them, sweeps, and adopts the vector, all in one step. If they are too large for
// that, they are joined as they come, and the node is torn until it has the batches of the blocks.
//
// A full sync is a transfer of all objects that the user has requested. Nothing depends on it, so it is refused
// whenever it could do harm. Not thread-safe.
#pragma once

#include <phoenix/codec/frame.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/task.hpp>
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
#include <vector>

namespace phoenix::replication {

class incoming_transfer {
public:
    using sync_callback = std::function<void(const result<transfer_status>&)>;

    incoming_transfer(delta_context& context, rejoiner& rejoin, std::function<void()> request_tick) noexcept
        : context_(context), rejoin_(rejoin), request_tick_(std::move(request_tick)) {}

    /// Requests a transfer whenever this node needs one, and completes or cancels it. Ends only by cancellation.
    [[nodiscard]] net::task<> run();

    [[nodiscard]] bool is_active() const noexcept { return target_.has_value(); }

    [[nodiscard]] bool is_active_from(const peer_link& peer) const noexcept {
        return target_ && target_->from() == peer.id;
    }

    /// Returns nothing unless a transfer from `peer` is active.
    [[nodiscard]] std::optional<transfer_status> status(net::monotonic_time now,
                                                        const peer_link& peer) const noexcept {
        return is_active_from(peer) ? std::optional(target_->status(now)) : std::nullopt;
    }

    /// True if a transfer from a peer other than `peer` is active.
    [[nodiscard]] bool is_active_beside(const peer_link& peer) const noexcept {
        return target_ && target_->from() != peer.id;
    }

    /// Handles a `behind` frame or a frame of a transfer. Frames of transfers other than the current one are
    /// ignored. Throws std::system_error if the peer violated the protocol.
    void receive(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);

    /// Wakes run() if a transfer is offered, wanted or active, and tells it the time. Returns the latest time for the next
    /// call.
    net::monotonic_time serve(net::monotonic_time now) noexcept {
        return target_ || sync_ || !announced_.empty() || incomplete_due_ != net::no_deadline
                   ? wake(now)
                   : net::no_deadline;
    }

    /// Requests all objects of a node after the next serve(). Calls `callback` once, perhaps before returning. The
    /// callback must neither throw nor use this object.
    void request_full_sync(node_id node, sync_callback callback);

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

    // --- The procedure.

    /// Waits until a peer can supply a transfer that this node needs, and returns its link.
    [[nodiscard]] net::task<link_id> choose_source();
    /// Returns early if the transfer is cancelled, or its link ends.
    [[nodiscard]] net::task<> receive_transfer(link_id source);
    /// Waits for the next serve(), which updates `now_`.
    [[nodiscard]] net::task<> next_tick();
    [[nodiscard]] net::monotonic_time wake(net::monotonic_time now) noexcept;

    /// Returns a complete peer whose `behind` frame lists batches that this node lacks, or else an incomplete one, or null.
    [[nodiscard]] const peer_link* find_offer();
    void warn_of_incomplete(const peer_link* offering);
    void request_from(const peer_link& from);

    // --- The frames.

    /// Returns the reason why a full sync from this peer is not safe, if there is one.
    [[nodiscard]] std::optional<errc> find_sync_obstacle(const peer_link& from) const;
    /// Reports the outcome of the full sync, if there is one from this peer.
    void finish_sync(net::monotonic_time now, const peer_link& from, std::optional<errc> failure);
    /// Joins the objects of a frame by calling join(changed), or holds them, and acknowledges the frame.
    template <class Join>
    void take(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame, Join join);
    /// True if this node is ready, and joining a part of the transfer would end that.
    [[nodiscard]] bool would_tear() const noexcept;
    /// True if the next `bytes` of the transfer are held back.
    [[nodiscard]] bool must_hold(std::size_t bytes) const noexcept;
    /// Joins the frames that were held back, and lets further objects follow them.
    void release(const peer_link& from);
    /// Returns the list to which the objects that the transfer changes must be added; `repaired` if none.
    [[nodiscard]] std::vector<std::size_t>& changed_by(const peer_link& from,
                                                       std::vector<std::size_t>& repaired);
    void receive_behind(const peer_link& from, const codec::received_frame& frame);
    void receive_begin(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    void receive_objects(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    void receive_part(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    void receive_end(net::monotonic_time now, const peer_link& from, const codec::received_frame& frame);
    /// Returns the active transfer if it has this id and comes from this peer, otherwise null.
    [[nodiscard]] transfer_target* find(const peer_link& from, std::uint64_t transfer) noexcept;
    void acknowledge(net::monotonic_time now, const peer_link& from, std::uint64_t messages);
    /// Cancels the transfer, and returns true, if the peer has not reported these batches.
    bool cancel_if_unreported(net::monotonic_time now, const peer_link& from, const batch_vector& has);
    void complete(net::monotonic_time now, const peer_link& from);
    void cancel(net::monotonic_time now, const peer_link& from);
    /// The batches in `covering` contain all changes that the transfer has brought.
    void end(net::monotonic_time now, const batch_vector& covering, bool is_complete = false);
    void check() const noexcept;

    delta_context& context_;
    rejoiner& rejoin_;
    const std::function<void()> request_tick_;
    net::event ticked_;
    /// The time of the last wake().
    net::monotonic_time now_{};
    std::optional<transfer_target> target_;
    /// The batches that the sender had reported at the time of the request. It had them when it read any object.
    batch_vector reported_;
    /// The types of which the sender has skipped data.
    std::vector<std::uint64_t> skipped_;
    /// The last frame of the transfer, during the sweep.
    std::optional<codec::transfer_end> last_frame_;
    /// The requested full sync. If `target_` is set too, it is the transfer for this request.
    std::optional<sync_request> sync_;
    std::uint64_t requests_ = 0;
    /// The number of transfers whose held frames were dropped, since the last complete one.
    int dropped_ = 0;
    /// The link of the last completed transfer. Peers take turns, since each may offer one transfer after another.
    link_id last_source_{};
    std::map<link_id, batch_vector> announced_;
    std::map<std::uint64_t, completed> completed_;
    /// The time for a warning that only incomplete peers offer a transfer; `no_deadline` if that is not the case.
    net::monotonic_time incomplete_due_ = net::no_deadline;
};

} // namespace phoenix::replication
