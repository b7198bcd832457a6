// Restores the objects of a node from its directory.
//
//   recovery before(loop, objects, delta, members, clocks, directory, cluster, has_peers);
//   const recovered_data found = co_await before.run();
//
// Joins (merges) the objects of the latest snapshot, and then the later batches of the journal. If some data is
// damaged, the intact data is joined, and the node's peers supply the missing part. If there is damage but no peer,
// run() throws. Use the class only on the loop's thread.
#pragma once

#include <phoenix/codec/member_messages.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/cluster/clock_exchange.hpp>
#include <phoenix/replication/cluster/member_exchange.hpp>
#include <phoenix/replication/core/batch_vector.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>
#include <phoenix/replication/shard/persistence/snapshot.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>
#include <phoenix/replication/storage/journal_reader.hpp>

#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Record kinds of a node's journal. A record holds the frames of a batch (or group of batches), or a `members` frame.
inline constexpr auto batch_record = record_kind{1};
/// Like batch_record, for a batch whose timestamp was refused (logged_batch::is_stamp_refused).
inline constexpr auto unstamped_batch_record = record_kind{8};
inline constexpr auto members_record = record_kind{2};
/// A `behind` frame with the result of unsent_changes::update_held().
inline constexpr auto held_record = record_kind{3};
/// The two fields of a saved_clock, with 8 bytes each.
inline constexpr auto clock_record = record_kind{7};

struct recovered_data {
    journal_content journal;
    /// The id of the latest snapshot; 0 if there is none.
    std::uint64_t snapshot_id = 0;
    std::uint64_t snapshot_bytes = 0;
    std::uint64_t snapshot_raw_bytes = 0;
    /// True if some batches are in neither the snapshot nor the journal. A new snapshot must then be written soon.
    bool has_gap = false;
    /// True if a part of the data cannot be read, and no peer has replaced it yet.
    bool is_damaged = false;
};

class recovery {
public:
    /// All references must outlive the object. `cluster` is a hash of the cluster's name.
    recovery(net::loop& owner, object_store& objects, replicator& delta, member_exchange& members,
             clock_exchange& clocks, std::string directory, std::uint64_t cluster, bool has_peers);

    /// Throws errc::unreadable_data if the data is damaged and there are no peers, errc::unknown_type if it contains
    /// objects of a type that is not registered, and errc::invalid_options if it belongs to another cluster.
    /// Throws errc::schema_mismatch if it has an incompatible shape or version.
    [[nodiscard]] net::task<recovered_data> run();

private:
    [[nodiscard]] net::task<> restore_snapshot(const snapshot_head& head);
    void restore(const record& found);
    void restore_members(std::span<const codec::member> rows);
    /// Records that the objects may contain changes from batches that were not restored. The version vector `covered`
    /// includes those batches.
    void restore_leftovers(const batch_vector& covered);
    void report_damage(const std::string& what);
    /// Creates a file that marks the directory as damaged. Once the peers have replaced the damaged data, the next
    /// complete snapshot removes the file.
    [[nodiscard]] net::task<> mark_damage();
    void expect_own(const journal_owner& before) const;
    void expect_known_types() const;

    net::loop& loop_;
    object_store& objects_;
    replicator& delta_;
    member_exchange& members_;
    clock_exchange& clocks_;
    const std::string directory_;
    const std::uint64_t cluster_;
    const bool has_peers_;
    recovered_data found_;
    /// A version vector that covers every change in the snapshot's objects.
    batch_vector covered_;
    /// The types that this node knew when it last ran.
    std::vector<std::uint64_t> former_types_;
};

} // namespace phoenix::replication
