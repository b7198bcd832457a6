// Makes batches of a node's local changes.
//
//   batch_builder own(context);
//   own.close_if_due(now, in_flight::nothing);      // at the end of each turn
//   const std::uint64_t number = own.close(now);    // every change made until now is in this batch or an earlier one
//
// The changes of each object are joined into one delta until the batch is closed, usually at the end of the event
// loop's turn. Under sustained load, batches are paced, since a batch costs far more than a change. A token bucket tells
// load from chance: only when the changes have used up its budget do they wait (batch_pacer). They wait longer if a
// peer has a backlog, and not at all if no earlier batch of this node is in flight.
//
// Changes that are kept together (object_store::keep_together) fill one or more batches, which form an atomic
// batch. Each of them has a number of its own, but the batch log stores them as one entry. They are therefore sent,
// forwarded and evicted together, and no version vector covers only some of them. If they are too large for that,
// they are ordinary batches, after one that announces them (block_record.hpp). Not thread-safe.
#pragma once

#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/net/time.hpp>

#include "shard/delta/delta_context.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// How far the slowest peer is behind in acknowledging this node's own batches.
enum class in_flight : std::uint8_t {
    nothing,
    /// Some batches are unacknowledged, but possibly only because the peers delay their acks.
    little,
    /// An ack that was requested from a peer has not arrived yet, or there is no peer.
    backlog,
};

/// The token bucket. The placed shards of a node share one, or each of them would see only a small part of the load.
///
/// A pause pays only if further changes arrive during it. Then each pause is longer than the last, until they take a
/// whole interval. If pauses stay short while batches of peers keep arriving, the writers are in a *dialogue*: each waits
/// for the other's answer, so a pause only delays them. Pacing is then suspended for a while.
class batch_pacer {
public:
    /// A batch that opens now may be closed at this time.
    [[nodiscard]] net::monotonic_time until() const noexcept { return until_; }

    /// Accounts for a batch. `interval` is delta_options::batch_interval_min, and `intervals_max` limits the pause.
    void spend(net::monotonic_time now, std::size_t changes, net::nanoseconds interval,
               std::int64_t intervals_max) noexcept;

    /// Records that a peer's batch has arrived.
    void note_peer_batch(net::monotonic_time now) noexcept { peer_batch_at_ = now; }

private:
    /// The budget is used up until this time, and has been growing since then.
    net::monotonic_time until_ = net::monotonic_time::min();
    net::monotonic_time peer_batch_at_ = net::monotonic_time::min();
    /// The time since which all batches have looked like a dialogue that the pacer slows down.
    net::monotonic_time slowed_since_ = net::no_deadline;
    net::monotonic_time suspended_until_ = net::monotonic_time::min();
};

class batch_builder {
public:
    explicit batch_builder(delta_context& context);

    [[nodiscard]] bool is_open() const noexcept { return context_.objects.pending() > 0; }

    /// Replaces the builder's own pacer. `shared` must outlive the builder.
    void set_pacer(batch_pacer& shared) noexcept { pacer_ = &shared; }

    [[nodiscard]] batch_pacer& pacer() noexcept { return *pacer_; }

    /// The time until which the open batch waits for the pacer. Valid after close_if_due().
    [[nodiscard]] net::monotonic_time paced_until() const noexcept { return paced_until_; }

    /// Closes the open batch if it is due. Returns the time at which the batch must be closed at the latest, or
    /// net::no_deadline if none is open.
    net::monotonic_time close_if_due(net::monotonic_time now, in_flight earlier);

    /// Closes the open batch, if there is one, and returns the number of the last batch. A node that has joined that
    /// batch has all local changes made until now.
    std::uint64_t close(net::monotonic_time now);

    /// Closes the open batch, and tells all nodes that the batches so far have restored a backup with these dots.
    void announce_restored(net::monotonic_time now, const crdt::dot_vector& dots);

    /// Continues to compute the checksums of large batches. Returns true if there is more to do.
    [[nodiscard]] bool checksum_some() { return !unchecked_.empty() && checksum_first(); }

    /// The number of the last batch that the present incarnation has made; 0 if none.
    [[nodiscard]] std::uint64_t last_number() const noexcept { return last_number_; }

    /// Must be called when the node continues as a later incarnation.
    void begin_incarnation() noexcept { last_number_ = 0; }

private:
    /// One batch in an atomic batch, not numbered yet: one frame's worth of changes, or one larger change.
    struct atomic_member {
        std::optional<codec::entries_writer> entries;
        std::uint64_t type = 0;
        std::string_view key;
        crdt::byte_rope delta;
        /// True if no change follows in closing::all.
        bool is_last = false;
    };

    /// The progress of close(). If an exception is thrown, changes that are not in the batch log yet stay pending.
    struct closing {
        std::span<stored_object* const> all;
        std::size_t settled = 0;
        /// For codec::batch_head.
        std::uint64_t last_dot = 0;
        bool has_states = false;
        /// True if the batches hold a block. They are then collected in `atomic`.
        bool must_be_atomic = false;
        std::vector<atomic_member> atomic;
        /// Upper bound for the size of the atomic batch's frames.
        std::size_t atomic_bytes = 0;
    };

    void add(net::monotonic_time now, closing& run, std::size_t index);
    /// Ends the batch that `writer_` holds. The next batch begins with the change at index `end` of closing::all.
    void end_batch(net::monotonic_time now, closing& run, std::size_t end);
    /// Makes a multi-part batch for a single change that does not fit into one frame.
    void add_large(net::monotonic_time now, closing& run, std::uint64_t type, std::size_t index);
    static void add_to_atomic(closing& run, atomic_member added, std::size_t bytes);
    /// Makes batches without entries, which say that the next ones bring a part of the blocks in `batches`.
    void announce_blocks(net::monotonic_time now, const batch_vector& batches);
    /// Appends the collected batches to the batch log as one atomic batch. Appends them as ordinary batches instead if
    /// their total size exceeds the limit for an atomic batch.
    void end_atomic(net::monotonic_time now, closing& run);
    /// Clears the pending changes of the objects before index `end`, since these changes are now in batches.
    void settle(closing& run, std::size_t end);
    /// Returns the head of the next batch, with its number increased by `batches`. `is_last` is true if a node that has
    /// joined this batch has all changes of the run.
    [[nodiscard]] codec::batch_head next_head(const closing& run, bool is_last,
                                              std::uint64_t batches = 0) const;
    /// Appends the frames of a batch that consists of one delta, or the delta itself if it is large.
    void add_parts(std::vector<batch_piece>& to, const codec::batch_head& head, std::uint64_t type,
                   std::string_view key, crdt::byte_rope delta) const;
    void log_pieces(net::monotonic_time now, std::uint64_t first, std::uint64_t last, std::size_t changes,
                    std::vector<batch_piece> pieces);
    [[nodiscard]] bool checksum_first();
    void log(net::monotonic_time now, std::uint64_t first, std::uint64_t last, std::size_t changes,
             batch_frames&& frames, std::shared_ptr<large_batch> large = nullptr);
    void check() const noexcept;

    delta_context& context_;
    /// The writer and the buffer are used only by close(). They are members so that their memory is reused.
    codec::entries_writer writer_;
    crdt::byte_writer delta_{crdt::large_strings::shared};
    /// The large batches whose checksums may be incomplete.
    std::vector<std::weak_ptr<large_batch>> unchecked_;
    /// The time at which the first of the pending changes was seen.
    net::monotonic_time open_since_ = net::no_deadline;
    batch_pacer own_pacer_;
    batch_pacer* pacer_ = &own_pacer_;
    /// The pacer's time at `open_since_`. Later batches of other shards must not keep this one waiting.
    net::monotonic_time paced_until_ = {};
    std::uint64_t last_number_ = 0;
};

} // namespace phoenix::replication
