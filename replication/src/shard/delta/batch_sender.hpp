// Sends batches to one peer.
//
//   batch_sender sender(context, peer, window_bytes);
//   const net::monotonic_time due = sender.serve(now);  // at the end of each turn
//   sender.apply_peer_vector(now, reported);            // after these batches were added to peer.has
//
// The peer gets the batches of this process unless it has cancelled them, and those of other origins only if it has
// subscribed to them (source_selector.hpp). Each batch is sent at most once on a link, and never to its origin or to
// the node that delivered it.
//
// An acknowledgement costs about as much as a small batch, so the peer delays its acks. The sender requests an
// immediate ack if a caller waits for one, or if many bytes are unacknowledged. The ACK frequency extension of QUIC
// works similarly. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/delivery_rate.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/delta/large_batch.hpp"
#include "shard/delta/readable_types.hpp"
#include "shard/delta/send_window.hpp"
#include "shard/progress/peer_link.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

class batch_sender {
public:
    /// Limits the total size of the batches in flight to the lower of `window_bytes` and delta_options::window_bytes.
    /// `types` lists the type versions that the peer can read, as for readable_types.
    batch_sender(delta_context& context, peer_link& to, std::uint64_t window_bytes,
                 const std::vector<std::uint64_t>& types = {});

    /// Sends batches that the peer lacks, as far as the send window allows. Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Removes batches that the peer has joined from the send window. peer_link::has must contain them already.
    void apply_peer_vector(net::monotonic_time now, const batch_vector& reported);

    /// Begins or ends subscriptions of the peer. Ignores origins of which this node has no batch.
    void subscribe(const codec::batch_subscription& message);

    /// Records that this node has new batches of another origin, to which the peer has subscribed.
    void offer(const crdt::replica_id& origin) {
        insert_sorted(unsent_, origin);
        recheck();
    }

    /// Describes the logged batches that wait for room in the window.
    [[nodiscard]] batch_log::tail backlog() const;

    /// Treats these batches as evicted, so that the peer needs a state transfer. Replaces the earlier ones.
    void skip(batch_vector batches) noexcept {
        skipped_ = std::move(batches);
        recheck();
    }

    /// True while the peer lacks skipped batches that this sender would otherwise send.
    [[nodiscard]] bool is_skipping() const noexcept;

    /// Makes serve() request an ack as soon as it has sent all batches that are due.
    void request_ack() noexcept {
        is_ack_wanted_ = true;
        recheck();
    }

    /// True if an immediate ack is expected from the peer for some of the batches in flight.
    [[nodiscard]] bool awaits_ack() const noexcept { return window_.bytes() > unrequested_bytes_ || large_; }

    /// Makes the next serve() check all batches again.
    void recheck() noexcept { is_checked_ = false; }

    /// True if the peer lacks a batch that cannot be sent: the batch was evicted or skipped, is an atomic batch that has
    /// grown too large, or uses a version of a type that the peer cannot read.
    [[nodiscard]] bool is_peer_behind() const noexcept { return needs_transfer_ || has_skipped_; }

    /// Like is_peer_behind(), but skipped batches do not count, since they can still be sent.
    [[nodiscard]] bool needs_transfer() const noexcept { return needs_transfer_; }

    /// Records how many frames of atomic and multi-part batches the peer has received so far (see `batch_ack` in
    /// codec/schema/delta.fbs). Throws errc::protocol_violation if `parts` exceeds the number of such frames sent.
    void acknowledge_parts(net::monotonic_time now, std::uint64_t parts);

    [[nodiscard]] const send_window& window() const noexcept { return window_; }

    /// The present limit on window().bytes(), which follows the rate of the link.
    [[nodiscard]] std::uint64_t window_limit() const noexcept;

    /// The highest value of window_limit().
    [[nodiscard]] std::uint64_t window_bytes_max() const noexcept { return window_bytes_max_; }

    /// True if the last serve() stopped at a batch that did not fit into the window.
    [[nodiscard]] bool is_window_full() const noexcept { return is_window_full_; }

    [[nodiscard]] const delivery_rate& rate() const noexcept { return rate_; }

    [[nodiscard]] const readable_types& readable() const noexcept { return readable_; }

    /// The time of the peer's last acknowledgement, or the time when the window became non-empty, whichever is later.
    [[nodiscard]] net::monotonic_time last_progress() const noexcept { return progress_; }

    void set_progress(net::monotonic_time now) noexcept { progress_ = now; }

private:
    /// Returns the number up to which the peer has all batches of `origin`, or has been sent them.
    [[nodiscard]] std::uint64_t last_supplied(const crdt::replica_id& origin) const noexcept;
    /// Sends batches of one origin. Returns false if the window is full, or if a large batch was begun.
    [[nodiscard]] bool send_batches_of(net::monotonic_time now, const crdt::replica_id& origin);
    void send(net::monotonic_time now, const crdt::replica_id& origin, const logged_batch& batch);
    /// Sends more frames of `large_` if the peer has acknowledged enough. Resets `large_` after its last frame.
    void send_parts();
    [[nodiscard]] bool has_room_for_part() const noexcept;
    void request_ack_if_due(bool has_room);
    /// True if the frames no longer match their checksums. The peer would refuse such frames on every attempt.
    [[nodiscard]] bool is_damaged(net::monotonic_time now, const logged_batch& batch) const;
    [[nodiscard]] bool is_accepted(const logged_batch& batch) const;
    [[nodiscard]] bool is_accepted(const codec::frame& frame) const;
    [[nodiscard]] bool is_accepted(const large_delta& delta) const;
    void check() const noexcept;

    delta_context& context_;
    peer_link& to_;
    std::uint64_t window_bytes_max_;
    readable_types readable_;
    /// The batches that were sent since the window was last empty.
    batch_vector sent_;
    /// The origins of batches that still have to be sent, sorted.
    std::vector<crdt::replica_id> unsent_;
    batch_vector skipped_;
    bool wants_own_ = true;
    /// The last batch of this process that serve() has seen.
    std::uint64_t last_own_ = 0;
    /// True if nothing has changed since the last serve().
    bool is_checked_ = false;
    delivery_rate rate_;
    send_window window_;
    /// The size of the batches in `window_` that were sent after the last request for an ack.
    std::size_t unrequested_bytes_ = 0;
    /// Initially true, since a caller may have begun to wait for an ack before the link came up.
    bool is_ack_wanted_ = true;
    net::monotonic_time progress_{};
    bool needs_transfer_ = false;
    bool has_skipped_ = false;
    bool is_window_full_ = false;
    /// Number of frames sent for multi-part and atomic batches, and how many of them the peer has acknowledged.
    std::uint64_t parts_sent_ = 0;
    std::uint64_t parts_acknowledged_ = 0;
    /// The large batch that is being sent. It is in `window_` already. No other batch may come between its frames.
    std::optional<large_batch::reader> large_;
    /// The origin of the last batch that was sent. The next serve() starts after that origin.
    crdt::replica_id served_last_;
};

} // namespace phoenix::replication
