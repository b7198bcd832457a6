// Keeps the objects of one shard on disk, in the node's shard_log.
//
//   persistence disk(log, id, objects, delta, members, wake);
//   disk.tick();                                        // before each tick of the replicator
//   if (batches.leq(disk.durable().entries())) { ... }
//
// Every batch is appended to the journal in its encoded form. When the journal has grown enough, a snapshot of all
// objects is written, and the journal releases the older batches. After a restart, the node joins (merges) the
// objects of the snapshot, and then the batches of the journal. Peers then need to exchange only the missing changes.
//
// The shard's durable vector contains the batches that it would have after a crash. If the journal has a gap, this
// vector does not advance past the gap until the next snapshot is complete. Gaps occur when a state transfer brings
// objects without their batches, and when the journal is interrupted (journal.hpp).
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "base/batch_vector.hpp"
#include "cluster/member_exchange.hpp"
#include "shard/persistence/recovery.hpp"
#include "shard/persistence/shard_log.hpp"
#include "shard/progress/tracked_vector.hpp"
#include "shard/replicator/replicator.hpp"
#include "storage/journal.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Callers whose changes in one shard become durable together.
struct commit_group {
    std::uint64_t record = 0;
    /// The reason why the changes are not durable; empty if they are.
    std::string failure;
    net::event done;
};

class persistence final : private batch_observer {
public:
    /// All references must outlive the object, except that it may be destroyed after `log`. `wake` must schedule a call
    /// of tick(). While the log runs, the object must not be destroyed without a call of drop().
    persistence(shard_log& log, const shard_id& id, object_store& objects, replicator& delta,
                member_exchange& members, std::function<void()> wake);

    persistence(const persistence&) = delete;
    persistence& operator=(const persistence&) = delete;
    ~persistence() override;

    // --- For the shard.

    void tick();

    /// Removes the copy from the disk, and calls `dropped` once that is durable. The object may be destroyed at once.
    /// Precondition: the shard is placed, and is not writing a snapshot.
    void drop(std::function<void()> dropped);

    /// Makes the batches joined so far durable as soon as possible, instead of within journal_options::sync_interval.
    void sync() noexcept {
        if (journal_ != nullptr && has_unsynced_records()) {
            journal_->commit();
        }
    }

    /// False if the disk is full or has failed. Changes might then not become durable soon.
    [[nodiscard]] bool accepts_changes() const noexcept;

    /// True if many changes are waiting for a slow disk. Writers should then await until_durable().
    [[nodiscard]] bool is_behind() const noexcept {
        return journal_ != nullptr && !has_failed() && !journal_->is_full() &&
               (is_interrupted() || journal_->is_behind());
    }

    /// See journal::is_stalled().
    [[nodiscard]] bool is_stalled() const noexcept { return journal_ != nullptr && journal_->is_stalled(); }

    /// True if the disk is full, has failed, is behind or hangs. A write might then be refused, or wait for long.
    [[nodiscard]] bool has_trouble() const noexcept {
        return objects_.is_disk_full() || is_behind() || is_stalled();
    }

    /// Makes all pending and future commit groups fail.
    void close() noexcept;

    /// The result of save(). has_saved() tells whether everything up to this position is durable.
    struct position {
        batch_vector batches;
        std::uint64_t record = 0;
    };

    /// Makes all batches so far and the member list durable as soon as possible. Call it after the recovery.
    [[nodiscard]] position save();

    [[nodiscard]] bool has_saved(const position& saved) const noexcept {
        return !is_interrupted() && saved.record <= journal_->durable() &&
               saved.batches.leq(durable_.entries());
    }

    [[nodiscard]] bool is_writing_snapshot() const noexcept { return is_writing_snapshot_; }

    /// False while the disk may have only a part of the copy: it has not loaded since it was created or damaged.
    [[nodiscard]] bool is_filled() const noexcept { return is_filled_; }

    /// Keeps is_filled() from becoming true until confirm_filled(), even if the copy opens.
    void withhold_filled() noexcept { withholds_filled_ = true; }

    void confirm_filled();

    /// The batches that this node would have after a crash.
    [[nodiscard]] const tracked_vector& durable() const noexcept { return durable_; }

    /// Must be called when the shard gets a new incarnation.
    void update_owner();

    /// Counts no batch as durable, and accepts no change, until the next snapshot. Precondition: none is being written.
    void forget_batches();

    // --- For the log.

    [[nodiscard]] const copy_tag& tag() const noexcept { return tag_; }

    [[nodiscard]] const crdt::replica_id& self() const noexcept { return objects_.self(); }

    [[nodiscard]] shard_parts parts() const noexcept { return {objects_, delta_, members_}; }

    /// Starts to append to the journal, as a new copy or as a recovered one.
    void begin(journal& records, std::uint64_t copy);
    void resume(journal& records, const recovered_shard& found);
    /// Stops using the log.
    void detach() noexcept;

    /// Returns the group that ends once all changes so far are durable; null if they are already.
    [[nodiscard]] std::shared_ptr<commit_group> join_commit();
    /// Returns true if the shard waits for further records to become durable.
    [[nodiscard]] bool journal_progressed();
    /// `is_slow` is true if the disk has neither failed nor filled up.
    void journal_interrupted(bool is_slow);
    /// Stops waiting for the snapshot that would end an interruption.
    void fail_if_interrupted();
    /// Passes the journal's state on to the durable vector, the commit groups and the store.
    void publish_state();

    [[nodiscard]] bool is_interrupted() const noexcept { return continuity_ >= continuity::interrupted; }

    [[nodiscard]] bool has_failed() const noexcept { return continuity_ == continuity::failed; }

    [[nodiscard]] bool is_damaged() const noexcept { return is_damaged_; }

    /// True if the directory is gone, and with it all that was durable.
    [[nodiscard]] bool is_lost() const noexcept { return journal_ != nullptr && journal_->is_lost(); }

    /// See shard_log::damage().
    [[nodiscard]] const std::string& damage() const noexcept { return log_.damage(); }

    [[nodiscard]] bool has_outdated_files() const noexcept {
        return outdated_changes() != outdated_rewritten_;
    }

    /// Must be called before a record of this shard is appended.
    void pin_next_record();

    /// The shard needs no record before this one; empty if it needs none at all.
    [[nodiscard]] std::optional<std::uint64_t> first_pinned() const noexcept { return first_pinned_; }

    /// Must be called once all pinned records are durable for a second time, from the record `first` on.
    void move_pin(std::uint64_t first) noexcept { first_pinned_ = first; }

    [[nodiscard]] bool delays_release() const noexcept {
        return first_pinned_ && *first_pinned_ < log_.release_target();
    }

    /// The size of the batches that were appended since the last snapshot began.
    [[nodiscard]] std::uint64_t logged_bytes() const noexcept { return logged_bytes_; }

    /// The last complete snapshot, with sizes that include the head. Its id is 0 if there is none.
    [[nodiscard]] const snapshot_head& snapshot() const noexcept { return snapshot_; }

    void request_snapshot() noexcept { continuity_ = std::max(continuity_, continuity::has_gap); }

    [[nodiscard]] bool needs_snapshot() const noexcept;
    [[nodiscard]] bool is_more_urgent_than(const persistence& other) const noexcept;
    /// Throws the errors of the disk and of the journal.
    [[nodiscard]] net::task<> write_snapshot();

    /// True if this is the shard of the ordinary objects, and the file for its next snapshot should be larger.
    [[nodiscard]] bool needs_reserve() const noexcept;

    /// Returns the number of bytes by which that file is to exceed the last snapshot.
    [[nodiscard]] std::uint64_t plan_reserve() noexcept { return reserved_growth_ = expected_growth(); }

private:
    /// The changes that the last snapshot and the journal lack. Each stage includes the ones before it. Only a complete
    /// snapshot leads back: to `complete`, or to `has_gap` if a transfer has arrived while it was written.
    enum class continuity : std::uint8_t {
        complete,
        has_gap,     ///< some batches of other nodes, as after a state transfer; so a snapshot is due
        interrupted, ///< possibly this node's own changes; so commit groups wait for that snapshot
        failed,      ///< the same, but the disk is not merely slow; so commit groups fail
    };

    struct journaled_batch {
        std::uint64_t record;
        crdt::replica_id origin;
        std::uint64_t last;
    };

    /// The batches that a snapshot and the journal contain without a gap.
    struct coverage {
        batch_vector journaled;
        /// Batches that are in the journal but not yet in `durable_`.
        std::deque<journaled_batch> waiting;

        void add(const journaled_batch& added, std::uint64_t first);
    };

    void batch_joined(const crdt::replica_id& origin, const logged_batch& batch) noexcept override;
    void append(record_kind kind, const codec::frame& content);
    /// Returns a row of the member list as it is saved.
    [[nodiscard]] codec::member saved_row(codec::member row) const;
    /// Saves that a placed copy has loaded, once everything that it then had is durable.
    void update_filled();
    void append_members();
    void append_members_if_changed();

    /// The ordinary objects also wait for the node's own records.
    [[nodiscard]] std::uint64_t awaited_record() const noexcept {
        return tag_.shard.is_placed() ? last_record_ : journal_->last();
    }

    [[nodiscard]] bool has_unsynced_records() const noexcept {
        return awaited_record() > journal_->durable();
    }

    [[nodiscard]] std::uint64_t outdated_changes() const noexcept {
        return members_.list().formats().upgrades() + objects_.outdated_changes() +
               delta_.rejoin().retired().adoptions();
    }

    [[nodiscard]] bool is_healed() const;
    /// Makes all changes made so far durable as soon as possible.
    void commit();
    /// Stops the durable vector until the next snapshot.
    void interrupt();
    void end_groups(const std::string& failure);

    [[nodiscard]] bool is_open() const noexcept { return delta_.acks().phase() == codec::node_phase::open; }

    /// Returns the number of bytes by which the next snapshot may exceed the last one.
    [[nodiscard]] std::uint64_t expected_growth() const noexcept;
    /// Writes the next snapshot to `path`, from where a placed shard renames it.
    [[nodiscard]] net::task<> write_snapshot_to(std::string path);
    [[nodiscard]] net::task<batch_vector> end_snapshot();
    void set_snapshot(const snapshot_head& head) noexcept;

    net::loop& loop_;
    shard_log& log_;
    object_store& objects_;
    replicator& delta_;
    member_exchange& members_;
    std::function<void()> wake_;
    copy_tag tag_;
    /// Null before the recovery has ended, and after detach().
    journal* journal_ = nullptr;
    bool is_attached_ = true;
    /// True while the log calls journal_progressed().
    bool awaits_progress_ = false;
    std::optional<std::uint64_t> first_pinned_;
    std::uint64_t last_record_ = 0;
    std::uint64_t logged_bytes_ = 0;

    tracked_vector durable_;
    coverage present_;
    /// Replaces `present_` once the snapshot that is being written is complete.
    std::optional<coverage> next_;
    continuity continuity_ = continuity::complete;
    bool is_closed_ = false;
    bool is_damaged_ = false;
    bool is_filled_ = false;
    /// True if a placed copy was filled before it was damaged. The directory's damage mark alone then casts doubt on it,
    /// so that repair_directory() can put it back into service.
    bool was_filled_ = false;
    bool withholds_filled_ = false;
    /// The batches with which a copy has finished loading, until `is_filled_`.
    std::optional<batch_vector> loaded_;
    std::uint64_t transfers_seen_ = 0;
    std::uint64_t members_seen_ = 0;
    /// The value of outdated_changes() at the start of the last complete snapshot; empty if it is known to be outdated.
    std::optional<std::uint64_t> outdated_rewritten_ = 0;

    std::shared_ptr<commit_group> open_group_;
    std::deque<std::shared_ptr<commit_group>> groups_;

    /// Its size without compression determines the cost of the next one, and the space to reserve for it, since the
    /// algorithm or the data may change.
    snapshot_head snapshot_;
    /// The attempts that have failed since then.
    std::uint64_t failed_snapshots_ = 0;
    bool is_writing_snapshot_ = false;
    /// The result of expected_growth() when space was last reserved for the next snapshot.
    std::uint64_t reserved_growth_ = 0;
    /// Reused by batch_joined().
    std::vector<std::span<const std::byte>> pieces_;
};

} // namespace phoenix::replication
