// The directory of a node: one journal, and one group commit, for all of its shards.
//
//   shard_log log(loop, formats, clocks, cluster, directory, options);
//   persistence disk(log, id, objects, delta, members, wake);           // one for each shard
//   co_await log.recover(has_peers, create_copy);                       // before the first link
//   children.spawn(log.run());
//   log.tick();                                                         // in each turn, before the shards' ticks
//
// A shard pins the records that it has appended since its last snapshot; an idle shard pins none. When the journal has
// grown enough, the shards that pin records write snapshots, one at a time, and the journal releases these records.
// If a placed shard cannot write one for long, its records are appended again (carried_records.hpp).
// The records of the node's formats and clock are restored with the ordinary objects.
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/status.hpp>

#include "base/part_options.hpp"
#include "cluster/clock_exchange.hpp"
#include "cluster/format_catalog.hpp"
#include "shard/persistence/carried_records.hpp"
#include "shard/persistence/manifest.hpp"
#include "storage/journal.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

class persistence;

inline constexpr std::string_view disk_component = "replication.durability";

/// A keyspace that the program has opened, or of which the disk has copies.
struct logged_keyspace {
    std::string name;
    /// 0 until the keyspace is opened.
    std::uint32_t shards = 0;
    /// True if each shard has further replicas, which can replace damaged data.
    bool is_replicated = false;
    bool is_cache = false;

    /// True if the loss of a copy without a trace would be a loss of data.
    [[nodiscard]] bool has_last_copies() const noexcept { return !is_replicated && !is_cache; }
};

/// Creates an empty copy of the placed shard with this id and name, into which the log then restores the data.
using copy_factory = std::function<void(const shard_id&, std::string)>;

class shard_log {
public:
    /// All references must outlive the log. `directory` must exist, and belongs to this node alone.
    shard_log(net::loop& owner, const format_catalog& formats, clock_exchange& clocks,
              std::string_view cluster, std::string directory, const durability_options& options);

    shard_log(const shard_log&) = delete;
    shard_log& operator=(const shard_log&) = delete;
    ~shard_log();

    // --- For the node.

    /// Must be called when a keyspace is opened. Throws errc::invalid_options if it has objects with another number of
    /// shards. Throws errc::unreadable_data if its last copies may have vanished with the manifest. If that is not
    /// known yet, recover() throws instead.
    void add_keyspace(std::uint64_t id, logged_keyspace space);

    /// Precondition: the keyspace was added, or the recovery has found a copy of it.
    [[nodiscard]] const std::string& keyspace_name(std::uint64_t id) const { return spaces_.at(id).name; }

    /// The record of whole copies (keyspace/whole_copies.hpp). Use these functions after recover().
    [[nodiscard]] const whole_mark_map& whole_marks() const noexcept { return whole_marks_; }

    /// Writes the mark with the next manifest, as soon as the disk has room.
    void save_whole_mark(const shard_id& shard, node_id node, whole_mark mark);

    /// Durably erases the marks of all other nodes. Call it before run().
    [[nodiscard]] net::task<> erase_marks_of_others();

    [[nodiscard]] bool has_saved_whole_marks() const noexcept { return marks_saved_ == marks_changed_; }

    /// Sets the function that is called whenever further marks are durable.
    void on_whole_marks_saved(std::function<void()> callback) { on_marks_saved_ = std::move(callback); }

    /// Lets recover() accept files that name another cluster.
    void accept_any_cluster() noexcept { accepts_any_cluster_ = true; }

    /// Restores all shards. Only that of the ordinary objects must exist yet. Throws like recovery::run(), and
    /// errc::storage_in_use if another process uses the directory.
    [[nodiscard]] net::task<> recover(bool has_peers, copy_factory create_copy);

    /// Makes all shards that pin records write snapshots. Call it after recover().
    void request_release();

    /// Writes the journal and snapshots until the task is cancelled. Call it after recover().
    [[nodiscard]] net::task<> run();

    void tick();

    /// Waits until all changes that were made in the node's shards so far are durable. After an overflow of the journal,
    /// that takes snapshots. Fails with errc::not_durable if a full or failed disk has interrupted the journal.
    [[nodiscard]] net::task<result<>> until_durable();

    /// Makes all changes durable before the process ends. If that takes over a few seconds, logs an error and gives up.
    [[nodiscard]] net::task<> finish();

    /// True if the directory may have the previous version of a finalized upgrade. The next snapshots remove it.
    [[nodiscard]] bool has_outdated_files() const noexcept;

    [[nodiscard]] std::size_t backlog_bytes() const noexcept {
        return journal_ ? journal_->backlog_bytes() : 0;
    }

    /// See journal::is_lost().
    [[nodiscard]] bool is_lost() const noexcept { return journal_ && journal_->is_lost(); }

    /// See journal::unsynced_age().
    [[nodiscard]] net::nanoseconds unsynced_age() const noexcept {
        return journal_ ? journal_->unsynced_age() : net::nanoseconds(0);
    }

    /// Changes journal_options::backlog_bytes_max.
    void set_backlog_max(std::size_t bytes) noexcept;

    /// Names the damaged files; empty unless the directory has the mark of damage.
    [[nodiscard]] const std::string& damage() const noexcept { return damage_; }

    [[nodiscard]] durability_status status() const;
    /// Returns the number of objects in all shards.
    [[nodiscard]] std::size_t objects() const noexcept;

    // --- For the shards.

    [[nodiscard]] net::loop& loop() const noexcept { return loop_; }

    [[nodiscard]] const std::string& directory() const noexcept { return directory_; }

    [[nodiscard]] const durability_options& options() const noexcept { return options_; }

    [[nodiscard]] journal_owner owner() const noexcept;

    [[nodiscard]] bool has_keyspaces() const noexcept { return !spaces_.empty(); }

    /// Adds a shard. After recover(), it starts as a new copy. Precondition: the drop of any earlier copy is durable.
    void add(persistence& shard);
    /// Forgets a shard whose node ends.
    void remove(const persistence& shard) noexcept;
    /// See persistence::drop().
    void drop(const persistence& shard, std::function<void()> dropped);

    /// Calls persistence::journal_progressed() whenever records have become durable, until it returns false.
    void await_progress(persistence& shard) { waiting_.push_back(&shard); }

    /// Must be called when a shard needs a snapshot, or more space in reserve.
    void request_work() noexcept { work_.set(); }

    /// The journal waits to release the records before this number.
    [[nodiscard]] std::uint64_t release_target() const noexcept { return release_target_; }

    /// False if the disk is full. Changes might then not become durable soon.
    [[nodiscard]] bool has_room() const noexcept;

    /// True if the rest of the journal's space is needed to complete the snapshots that will free more.
    [[nodiscard]] bool is_saving_room() const noexcept {
        return has_keyspaces() && first_record_ < release_target_ && !has_room();
    }

    /// Must be given each record of a shard.
    [[nodiscard]] carried_records& carried() noexcept { return carried_; }

    /// The formats must precede all data that depends on them.
    void append_formats_if_changed();
    void append_clock();

private:
    struct dropped_copy {
        std::string path;
        std::function<void()> done;
    };

    [[nodiscard]] persistence& ordinary() const noexcept { return *shards_.begin()->second; }

    void expect_layout(std::uint64_t id, const logged_keyspace& space) const;
    void journal_progressed();
    /// Tells all shards if has_room() has changed, or if the journal has begun or ceased to be slow.
    void publish_condition();
    /// Returns the number of bytes by which the journal may grow before its records are released.
    [[nodiscard]] std::uint64_t growth_max() const noexcept;
    /// Returns the shard that writes the next snapshot; null if none is due.
    [[nodiscard]] persistence* find_due() const noexcept;
    [[nodiscard]] std::uint64_t first_needed() const noexcept;

    [[nodiscard]] static net::task<> run_both(net::scope& children, shard_log* self);
    [[nodiscard]] net::task<> write_files();
    /// Writes at most one snapshot, and releases the records and files that are no longer needed.
    [[nodiscard]] net::task<> write_next();
    /// Removes the marks of damage that has been repaired.
    [[nodiscard]] net::task<> update_marks();
    /// Moves the records of the placed shards that have missed a whole release to the end of the journal.
    [[nodiscard]] net::task<> carry_forward();
    /// Makes the drops so far durable, and releases the records that no shard pins.
    [[nodiscard]] net::task<> checkpoint();
    /// Allocates space, so that the next snapshots can be written even when the disk is full.
    [[nodiscard]] net::task<> reserve();
    [[nodiscard]] net::task<> reserve_file(std::string path, std::uint64_t usual, std::uint64_t growth);
    /// If the disk seems to be full, frees a part of the placed shards' reserve for a new file of this size.
    [[nodiscard]] net::task<> draw_on_reserve(std::uint64_t bytes);

    net::loop& loop_;
    const format_catalog& formats_;
    clock_exchange& clocks_;
    const std::uint64_t cluster_;
    const std::string directory_;
    durability_options options_;
    bool accepts_any_cluster_ = false;
    std::optional<net::file> lock_;
    std::optional<journal> journal_;

    std::map<std::uint64_t, logged_keyspace> spaces_;
    /// The first element is the shard of the ordinary objects.
    std::map<shard_id, persistence*> shards_;
    std::vector<persistence*> waiting_;
    /// The drops that are not durable yet.
    std::vector<dropped_copy> drops_;
    std::uint64_t next_copy_ = 1;
    bool has_manifest_ = false;
    /// True if a manifest must precede the next snapshot, as the first one of each process does.
    bool is_manifest_due_ = false;
    whole_mark_map whole_marks_;
    /// The number of changes of `whole_marks_`, and of those that are durable.
    std::uint64_t marks_changed_ = 0;
    std::uint64_t marks_saved_ = 0;
    std::function<void()> on_marks_saved_;

    /// The record from which a restart would read the journal.
    std::uint64_t first_record_ = 1;
    /// The first record after the start of the latest snapshot. It is kept, since the clock is saved from there on.
    std::uint64_t latest_snapshot_ = 1;
    std::uint64_t release_target_ = 0;
    /// The target of the previous release, until carry_forward() has begun; then 0.
    std::uint64_t overdue_before_ = 0;
    /// Empty except during carry_forward().
    carried_records carried_;
    /// Size of the journal after the last release, and at the last comparison with growth_max().
    std::uint64_t journal_base_ = 0;
    std::uint64_t journal_checked_ = 0;
    /// The size that was last requested for the placed shards' reserve; 0 after a part of it was freed.
    std::uint64_t reserved_bytes_ = 0;
    std::uint64_t snapshots_ = 0;

    std::uint64_t interruptions_seen_ = 0;
    std::uint64_t overflows_seen_ = 0;
    /// Empty after an interruption, which may have dropped the last records of the formats and the clock.
    std::optional<std::uint64_t> formats_seen_ = 0;
    std::optional<saved_clock> clock_seen_;
    bool had_room_ = true;
    bool was_slow_ = false;
    bool has_lost_manifest_ = false;
    std::string damage_;
    bool is_writing_ = false;
    /// True if a file could not be written since the last complete release.
    bool has_failed_ = false;
    net::event work_;
    /// The keyspaces that have a keyspace_damage_mark().
    std::set<std::uint64_t> marked_spaces_;
};

} // namespace phoenix::replication
