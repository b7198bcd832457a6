// Keeps the objects of a node on disk.
//
//   persistence disk(loop, objects, delta, members, clocks, cluster, directory, options, wake);
//   co_await disk.recover(has_peers);                   // before the first link
//   children.spawn(disk.run());
//   disk.tick();                                        // in each turn, before the replicator's tick
//   co_await or_throw(disk.until_durable());            // all changes made here so far
//
// Every batch is appended to a journal in its encoded form. When the journal has grown enough, a snapshot of all
// objects is written, and the journal releases the older batches. After a restart, the node joins (merges) the
// objects of the snapshot, and then the batches of the journal. Peers then need to exchange only the missing changes.
//
// The node's durable vector contains the batches that it would have after a crash. If the journal has a gap, this
// vector does not advance past the gap until the next snapshot is complete. Gaps occur when a state transfer brings
// objects without their batches, and when the journal is interrupted (journal.hpp).
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/cluster/clock_exchange.hpp>
#include <phoenix/replication/cluster/member_exchange.hpp>
#include <phoenix/replication/core/batch_vector.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>
#include <phoenix/replication/shard/persistence/durability_options.hpp>
#include <phoenix/replication/shard/persistence/durability_status.hpp>
#include <phoenix/replication/shard/persistence/snapshot.hpp>
#include <phoenix/replication/shard/progress/tracked_vector.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>
#include <phoenix/replication/storage/journal.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class persistence final : private batch_observer {
public:
    /// All references must outlive the object. `directory` must exist, and belongs to this node alone. `wake` must
    /// schedule a call of tick().
    persistence(net::loop& owner, object_store& objects, replicator& delta, member_exchange& members,
                clock_exchange& clocks, std::string_view cluster, std::string directory,
                const durability_options& options, std::function<void()> wake);

    persistence(const persistence&) = delete;
    persistence& operator=(const persistence&) = delete;
    ~persistence() override;

    /// Restores the state that the node had on disk. Damaged data is replaced by the peers' copies. Throws
    /// errc::unreadable_data if data is damaged and there are no peers. Throws errc::storage_in_use if another process
    /// uses the directory.
    [[nodiscard]] net::task<> recover(bool has_peers);

    /// Writes the journal and snapshots until the task is cancelled. Call it after recover().
    [[nodiscard]] net::task<> run();

    /// Must be called in each turn of the event loop, before the replicator's tick().
    void tick();

    /// Waits until all changes made here so far are durable. After an overflow of the journal, that takes a snapshot.
    /// Fails with errc::not_durable if a full or failed disk has interrupted the journal, or if changes are withheld.
    [[nodiscard]] net::task<result<>> until_durable();

    /// Makes the batches joined so far durable as soon as possible, instead of within journal_options::sync_interval.
    void sync() noexcept {
        if (journal_) {
            journal_->commit();
        }
    }

    /// False if the disk is full or has failed. Changes might then not become durable soon.
    [[nodiscard]] bool accepts_changes() const noexcept;

    /// True if many changes are waiting for a slow disk. Writers should then await until_durable().
    [[nodiscard]] bool is_behind() const noexcept {
        return journal_ && !has_failed_ && !journal_->is_full() && (is_interrupted_ || journal_->is_behind());
    }

    /// Makes all changes durable before the process ends. If that takes over a few seconds, logs an error and gives up.
    [[nodiscard]] net::task<> finish();

    /// Makes all pending and future calls of until_durable() fail.
    void close() noexcept;

    /// The result of save(). has_saved() tells whether everything up to this position is durable.
    struct position {
        batch_vector batches;
        std::uint64_t record = 0;
    };

    /// Makes all batches so far and the member list durable as soon as possible. Call it after recover().
    [[nodiscard]] position save();

    [[nodiscard]] bool has_saved(const position& saved) const noexcept {
        return !is_interrupted_ && saved.record <= journal_->durable() &&
               saved.batches.leq(durable_.entries());
    }

    [[nodiscard]] std::size_t backlog_bytes() const noexcept {
        return journal_ ? journal_->backlog_bytes() : 0;
    }

    /// True from the decision to write a snapshot until it is complete.
    [[nodiscard]] bool is_writing_snapshot() const noexcept { return is_snapshot_due_; }

    /// True if the directory may have the previous version of a finalized upgrade. The next snapshot removes it.
    [[nodiscard]] bool has_outdated_files() const noexcept {
        return outdated_changes() != outdated_rewritten_;
    }

    /// The batches that this node would have after a crash.
    [[nodiscard]] const tracked_vector& durable() const noexcept { return durable_; }

    /// Must be called when the node gets a new incarnation.
    void update_owner();

    [[nodiscard]] durability_status status() const;

private:
    static constexpr std::string_view disk_component = "replication.durability";

    /// Callers of until_durable() whose changes become durable together.
    struct commit_group {
        std::uint64_t record = 0;
        bool has_failed = false;
        /// True if changes were withheld from the batches up to `record`.
        bool is_incomplete = false;
        net::event done;
    };

    struct journaled_batch {
        std::uint64_t record;
        crdt::replica_id origin;
        std::uint64_t last;
    };

    struct early_batch {
        crdt::replica_id origin;
        logged_batch content;
    };

    /// The batches that a snapshot and the journal contain without a gap.
    struct coverage {
        batch_vector journaled;
        /// Batches that are in the journal but not yet in `durable_`.
        std::deque<journaled_batch> waiting;

        void add(const journaled_batch& added, std::uint64_t first);
    };

    void batch_joined(const crdt::replica_id& origin, const logged_batch& batch) noexcept override;
    [[nodiscard]] journal_owner owner() const noexcept;
    void append_members();
    /// The formats must precede all data that depends on them.
    void append_formats_if_changed();

    [[nodiscard]] std::uint64_t outdated_changes() const noexcept {
        return members_.list().formats().upgrades() + objects_.outdated_changes() +
               delta_.retired().adoptions();
    }

    /// Records which batches other members hold, often enough for a replay to learn it before its log overflows.
    void append_held_if_due();
    void append_clock();
    [[nodiscard]] bool is_healed() const;
    /// Makes all changes made so far durable as soon as possible.
    void commit();
    void journal_progressed();
    void fail_groups();
    /// Stops waiting for the snapshot that would end an interruption.
    void fail_if_interrupted();

    /// False if the node has dropped its objects to load them again, and still lacks batches that are on its disk.
    [[nodiscard]] bool has_all_durable() const noexcept { return durable_.entries().leq(delta_.joined()); }

    [[nodiscard]] bool is_open() const noexcept { return delta_.acks().phase() == codec::node_phase::open; }

    [[nodiscard]] bool needs_snapshot() const noexcept;
    /// Returns the number of bytes by which the next snapshot may exceed the last one.
    [[nodiscard]] std::uint64_t expected_growth() const noexcept;
    [[nodiscard]] static net::task<> run_both(net::scope& children, persistence* self);
    [[nodiscard]] net::task<> write_snapshots();
    [[nodiscard]] net::task<> write_snapshot();
    [[nodiscard]] net::task<batch_vector> end_snapshot();
    /// Allocates space for the next snapshot, so that the snapshot can be written even when the disk is full.
    [[nodiscard]] net::task<> reserve_snapshot();

    net::loop& loop_;
    object_store& objects_;
    replicator& delta_;
    member_exchange& members_;
    clock_exchange& clocks_;
    const std::uint64_t cluster_;
    const std::string directory_;
    const durability_options options_;
    std::function<void()> wake_;
    std::optional<net::file> lock_;
    std::optional<journal> journal_;

    tracked_vector durable_;
    coverage present_;
    /// Replaces `present_` once the snapshot that is being written is complete.
    std::optional<coverage> next_;
    /// True from a state transfer or an interruption until the next snapshot: the journal lacks some batches.
    bool has_gap_ = false;
    /// True from an interruption until the next snapshot: the journal may lack even this node's own changes.
    bool is_interrupted_ = false;
    /// True if the journal is interrupted, and the disk is not merely slow. Nobody waits for the next snapshot then.
    bool has_failed_ = false;
    bool is_closed_ = false;
    bool is_damaged_ = false;
    /// Batches that were made before recover() finished.
    std::vector<early_batch> early_;
    std::uint64_t interruptions_seen_ = 0;
    std::uint64_t overflows_seen_ = 0;
    std::uint64_t transfers_seen_ = 0;
    std::uint64_t members_seen_ = 0;
    std::uint64_t formats_seen_ = 0;
    /// The value of outdated_changes() at the start of the last complete snapshot.
    std::uint64_t outdated_rewritten_ = 0;
    /// The batches in the journal after its last `held_record`, and their size.
    std::size_t batches_since_held_ = 0;
    std::size_t bytes_since_held_ = 0;
    std::optional<saved_clock> clock_seen_;

    std::shared_ptr<commit_group> open_group_;
    std::deque<std::shared_ptr<commit_group>> groups_;

    std::uint64_t snapshot_id_ = 0;
    std::uint64_t snapshot_bytes_ = 0;
    /// The size of the last snapshot without compression. It determines the cost of the next one, and the space to
    /// reserve for it, since the algorithm or the data may change.
    std::uint64_t snapshot_raw_bytes_ = 0;
    std::uint64_t snapshots_ = 0;
    /// Size of the journal after the last snapshot.
    std::uint64_t journal_base_ = 0;
    /// True from the start of a new incarnation until the node is open. The node may have dropped its objects.
    bool is_reloading_ = false;
    bool is_snapshot_due_ = false;
    /// The result of expected_growth() when space was last reserved for the next snapshot.
    std::uint64_t reserved_growth_ = 0;
    /// Set when a snapshot is due, or needs more space in reserve.
    net::event snapshot_work_;
    /// Reused by batch_joined().
    std::vector<std::span<const std::byte>> pieces_;
};

} // namespace phoenix::replication
