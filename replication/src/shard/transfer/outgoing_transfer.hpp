// Sends state transfers to one peer, if the peer lacks batches that cannot be sent (batch_sender::is_peer_behind).
//
//   outgoing_transfer to(context, sender, link, progress);
//   to.announce(now);                               // the peer needs a transfer
//   to.receive(now, request);
//   to.serve();                                     // at the end of each turn
//
// A transfer starts only when the peer requests it, since the peer may get one from another node.
//
// Objects are normally read and joined frame by frame, which could show a part of a *block*: changes that are kept
// together (block_record.hpp). So the peer is told of the blocks that it lacks, and may hold the objects back. The
// transfer should then be *atomic*: it brings all objects as they were at one moment, with the vector of that moment.
// - If the objects fit into the window, they are all read in one turn.
// - Otherwise, a transfer that only replaces a backlog (backlog_watch.hpp) is withdrawn, and the batches are sent.
// - Any other transfer goes frame by frame. If blocks were made meanwhile, it ends with a *cut*: the objects that have
//   changed since its start, read in one turn. If even these are too large, the peer waits for the batches.
//
// If the peer may lack this node's watermark (shard/delta/watermarks.hpp), the transfer is *complete*: it includes the
// objects that have not changed, since the peer treats all others as removed. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/status.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/batch_sender.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/progress/peer_link.hpp"
#include "shard/transfer/transfer_source.hpp"
#include "shard/transfer/transfer_vectors.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// The progress of interrupted transfers, by node. The next transfer to the same process continues where the
/// last one stopped.
class transfer_progress {
public:
    struct entry {
        crdt::replica_id peer;
        /// The peer has all changes up to this number (object_store::changes).
        std::uint64_t since = 0;
        transfer_mark reached = {};
        /// The watermark of a complete transfer.
        std::optional<watermark> mark = {};
    };

    /// Returns the last interrupted transfer to this process; an empty entry if there was none.
    [[nodiscard]] entry find(const crdt::replica_id& peer) const {
        const auto found = entries_.find(peer.node);
        return found != entries_.end() && found->second.peer == peer ? found->second : entry{peer};
    }

    void set(const entry& interrupted) { entries_[interrupted.peer.node] = interrupted; }

    void erase(node_id node) noexcept { entries_.erase(node); }

private:
    std::map<std::uint64_t, entry> entries_;
};

class outgoing_transfer {
public:
    /// `sender` sends batches to the same peer. All arguments must outlive the transfer.
    outgoing_transfer(delta_context& context, batch_sender& sender, const peer_link& to,
                      transfer_progress& interrupted) noexcept
        : context_(context), sender_(sender), to_(to), interrupted_(interrupted) {}

    [[nodiscard]] bool is_active() const noexcept { return source_.has_value(); }

    /// Returns nothing unless a transfer is active.
    [[nodiscard]] std::optional<transfer_status> status(net::monotonic_time now) const noexcept;

    /// Periodically tells the peer to request a transfer, unless one is active. Returns the time for the next call.
    net::monotonic_time announce(net::monotonic_time now);

    /// Throws errc::protocol_violation if another transfer to the peer is active.
    void receive(net::monotonic_time now, const codec::transfer_request& message);
    void receive(net::monotonic_time now, const codec::transfer_ack& message);
    void receive(net::monotonic_time now, const codec::transfer_cancel& message);

    /// Returns true if objects can be sent now. Before calling serve(), the caller must put all changes into batches
    /// and report these batches, since the peer must know which batches cover the transferred objects.
    [[nodiscard]] bool has_room() const noexcept;

    /// Sends objects within the limits of the window and of the loop's time for background work. Returns true if
    /// another tick is due at once, because more can be sent or because the transfer has ended.
    bool serve();

    /// True if this node may have a block that the peer lacks.
    [[nodiscard]] bool has_blocks() const noexcept;

    /// The size up to which all objects of a transfer are read in one turn.
    [[nodiscard]] std::size_t at_once_bytes_max() const noexcept;

    /// Withdraws the transfer, and returns true, if the peer lacks a block and can get batches instead.
    /// Precondition: has_room().
    bool withdraw_for_blocks();

    /// The time at which the peer last confirmed a withdrawal.
    [[nodiscard]] net::monotonic_time withdrawn_at() const noexcept { return withdrawn_at_; }

    /// Saves the progress of the active transfer, so that the next transfer to this peer can resume from there.
    void interrupt();

private:
    enum class stage : std::uint8_t {
        deferred, ///< serve() begins the transfer, and makes it atomic if possible
        stepwise,
        atomic,
        withdrawn,
    };

    /// Queues the vectors. `is_atomic` is true if they cover all changes in the objects.
    void queue_begin(bool is_atomic);
    /// Returns the entries of block_record::last() that the peer lacks and has not been told, which it now is.
    [[nodiscard]] std::vector<codec::vector_entry> take_new_blocks();
    void queue_new_blocks();
    /// Queues the next frames, within the window and the time for background work.
    void read_some(const codec::limits& filled);
    /// True if the peer needs a cut, and could use the vector that comes with it.
    [[nodiscard]] bool wants_cut() const;
    /// Queues the rest of the transfer. If that is too much for one turn, queues a part, and makes no cut.
    void read_cut(const codec::limits& filled);
    void queue(codec::frame next);
    /// Sends queued frames while the window has room.
    void send_queued();

    /// The size of the frames with objects that were sent, and not acknowledged. A faulty peer may acknowledge others.
    [[nodiscard]] std::size_t in_flight() const noexcept {
        return source_->in_flight() - std::min(source_->in_flight(), queued_bytes_);
    }

    /// Sends the whole transfer. Returns false, and sends nothing, if that is too much for one turn.
    [[nodiscard]] bool send_atomic(const codec::limits& filled);
    /// Sets `source_`.
    void select_objects(const codec::transfer_request& message);
    /// Sets `brings_`. Objects that are read afterwards contain all of its batches.
    void capture_vectors();
    [[nodiscard]] std::vector<codec::vector_entry>
    missing_at_peer(std::size_t entries_max = std::numeric_limits<std::size_t>::max()) const;
    void check() const noexcept;

    delta_context& context_;
    batch_sender& sender_;
    const peer_link& to_;
    transfer_progress& interrupted_;
    std::optional<transfer_source> source_;
    stage stage_ = stage::stepwise;
    /// True if batches can take the place of the announced or active transfer.
    bool is_optional_ = false;
    net::monotonic_time withdrawn_at_{};
    bool is_complete_ = false;
    /// The transfer contains the objects that changed after this change number of the store.
    std::uint64_t since_ = 0;
    /// `brings_.blocks` has the entries that the peer was told.
    transfer_vectors brings_;
    /// The frames that wait for room in the window, and the size of those with objects. Only a cut makes frames wait.
    std::deque<codec::frame> queued_;
    std::size_t queued_bytes_ = 0;
    /// The time at which the transfer began, and the number of objects in the store at that time.
    net::monotonic_time began_{};
    std::uint64_t objects_expected_ = 0;
    net::monotonic_time next_announcement_{};
    /// The batches in the last announcement. Once the peer has them, it no longer heeds that announcement.
    batch_vector announced_;
};

} // namespace phoenix::replication
