// Restores the shards of a node from its directory.
//
//   recovery before(loop, clocks, directory, self, spaces, open_shard, has_peers);
//   const recovered_data found = co_await before.run();
//
// Joins (merges) the objects of each shard's latest snapshot, and then reads the journal once for the later batches.
// If some data is damaged, the intact data is joined, and the node's peers supply the missing part. If there is damage
// but no peer, run() throws. Use the class only on the loop's thread.
#pragma once

#include <phoenix/codec/detail/generated/membership.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "base/batch_vector.hpp"
#include "cluster/clock_exchange.hpp"
#include "cluster/member_exchange.hpp"
#include "shard/persistence/shard_log.hpp"
#include "shard/persistence/snapshot.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace phoenix::replication {

/// Record kinds of a node's journal. A record holds the frames of a batch (or group of batches), or a `members` frame.
inline constexpr auto batch_record = record_kind{1};
/// Like batch_record, for a batch whose timestamp was refused (logged_batch::is_stamp_refused).
inline constexpr auto unstamped_batch_record = record_kind{8};
inline constexpr auto members_record = record_kind{2};
/// The two fields of a saved_clock, with 8 bytes each.
inline constexpr auto clock_record = record_kind{7};

/// A copy that has not loaded yet saves its own row with this value in codec::member::marks.
inline constexpr std::uint64_t unfilled_mark = 1;

/// The parts of a shard that are kept on disk.
struct shard_parts {
    object_store& objects;
    replicator& delta;
    member_exchange& members;
};

struct recovered_shard {
    /// See copy_tag::copy.
    std::uint64_t copy = 0;
    std::optional<snapshot_head> snapshot;
    /// The shard has no record before this one that its snapshot lacks.
    std::uint64_t first_record = 0;
    std::uint64_t logged_bytes = 0;
    /// True if some batches are in neither the snapshot nor the journal. A new snapshot must then be written soon.
    bool has_gap = false;
    /// True if a part of the data cannot be read, and no peer has replaced it yet.
    bool is_damaged = false;
    /// True if the data names the previous version of a finalized upgrade.
    bool is_outdated = false;
    /// See persistence::is_filled().
    bool is_filled = false;
};

struct recovered_data {
    journal_content journal;
    std::map<shard_id, recovered_shard> shards;
    /// These four have the meanings of the fields of `manifest`.
    std::uint64_t first_record = 1;
    std::uint64_t next_copy = 1;
    std::vector<std::string> leftovers;
    whole_mark_map whole_marks;
    bool has_manifest = false;
    bool has_lost_manifest = false;
    /// Names the damaged files; empty if there are none.
    std::string damage;
    /// The keyspaces that have a keyspace_damage_mark().
    std::set<std::uint64_t> marked_spaces;
};

class recovery {
public:
    /// Returns the shard with this id and name, which it creates unless it is that of the ordinary objects.
    using shard_opener = std::function<shard_parts(const shard_id&, std::string)>;

    /// All references must outlive the object. The keyspaces of the restored copies are added to `spaces`. If
    /// `self.cluster` is 0, the data may be that of any cluster.
    recovery(net::loop& owner, clock_exchange& clocks, std::string directory, const journal_owner& self,
             std::map<std::uint64_t, logged_keyspace>& spaces, shard_opener open_shard, bool has_peers);

    /// Throws errc::unreadable_data if the data is damaged and there are no peers, and errc::unknown_type if it contains
    /// objects of a type that is not registered. Throws errc::invalid_options if it belongs to another cluster. Throws
    /// errc::schema_mismatch if it has an incompatible shape or version.
    [[nodiscard]] net::task<recovered_data> run();

private:
    struct restored_copy : shard_parts {
        recovered_shard& found;
        bool has_peers;
        /// The store's number of changes, and its batches, after the snapshot was joined.
        std::uint64_t changes = objects.changes();
        batch_vector has = delta.joined();
        /// A version vector that covers every change in the snapshot's objects.
        batch_vector covered = {};
        /// The types that this node knew when it last ran.
        std::vector<std::uint64_t> former_types = {};
        /// The first version of each format that the data names.
        std::map<std::string, std::uint32_t> versions = {};
    };

    /// Creates the copy if necessary.
    [[nodiscard]] restored_copy& open(const stored_copy& stored);
    [[nodiscard]] net::task<> restore_snapshot(const stored_copy& stored);
    /// Gives the vectors up if the snapshot lacks data that they cover. `writer` is the node that has written it.
    static void restore_vectors(restored_copy& copy, const snapshot_content& content, node_id writer);
    void restore(record found);
    void restore(restored_copy& copy, const record& found);
    void restore_members(restored_copy& copy, const codec::members& page);
    void check_journal();
    void finish(restored_copy& copy);
    /// `copy` is null if the damage may concern any copy.
    void report_damage(restored_copy* copy, const std::string& what);
    /// Creates a file that marks the directory as damaged. Once the peers have replaced the damaged data, the next
    /// complete snapshots remove the file.
    [[nodiscard]] net::task<> mark_damage();
    void expect_own(const journal_owner& before) const;
    void expect_known_types(const restored_copy& copy) const;
    /// Refuses data that was written under a higher limit for keys, since no frame could carry it to a peer.
    void expect_short_keys(const restored_copy& copy) const;

    net::loop& loop_;
    clock_exchange& clocks_;
    const std::string directory_;
    const journal_owner self_;
    std::map<std::uint64_t, logged_keyspace>& spaces_;
    const shard_opener open_shard_;
    const bool has_peers_;
    manifest stored_;
    recovered_data found_;
    /// By copy_tag::copy.
    std::map<std::uint64_t, restored_copy> copies_;
};

} // namespace phoenix::replication
