// The manifest: the list of the shard copies whose data is in a node's directory.
//
//   manifest stored = co_await read_manifest(directory);
//   co_await read_journal(directory, stored.first_record, [&](record each) {
//       if (stored_copy* const copy = stored.route(each)) { ... }
//   });
//
// All copies share one journal, and each has a snapshot of its own. Copies are numbered in the order of their creation.
// A copy exists if the manifest lists it, or if it is younger than the manifest. So a new copy costs no write, and
// a copy is dropped by writing a manifest without it. A node that never had a keyspace has no manifest file.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/data_directory.hpp>
#include <phoenix/replication/detail/storage/record.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication {

/// A shard of a keyspace. The default value stands for the ordinary objects.
struct shard_id {
    std::uint64_t keyspace = 0;
    /// The number of shards in the keyspace.
    std::uint32_t shards = 0;
    std::uint32_t number = 0;

    [[nodiscard]] bool is_placed() const noexcept { return shards != 0; }

    friend auto operator<=>(const shard_id&, const shard_id&) = default;
};

/// The name of a copy on disk. Each record of a placed shard begins with these bytes.
struct copy_tag {
    shard_id shard = {};
    /// The number of the copy; 0 for the ordinary objects.
    std::uint64_t copy = 0;

    /// Returns the bytes that precede the payload of each record.
    [[nodiscard]] std::span<const std::byte> prefix() const noexcept {
        return std::as_bytes(std::span(this, shard.is_placed() ? 1U : 0U));
    }

    /// Returns the kind under which a record of this copy is stored.
    [[nodiscard]] record_kind stored_kind(record_kind kind) const noexcept;
};

/// Returns the tag of a record, and removes it from the record's kind and payload.
[[nodiscard]] copy_tag take_tag(record& tagged) noexcept;

/// Returns the path of a copy's snapshot with this id. All snapshots of a placed copy have the same path.
[[nodiscard]] std::string snapshot_path(const std::string& directory, const copy_tag& tag, std::uint64_t id);

/// Returns the path of the file that marks all copies of a keyspace as damaged, in place of damage_mark().
[[nodiscard]] inline std::string keyspace_damage_mark(const std::string& directory, std::uint64_t keyspace) {
    return damage_mark(directory) + "." + std::to_string(keyspace);
}

/// The last record of a dropped copy, without a payload. It matters only if the manifest is lost.
inline constexpr auto dropped_record = record_kind{9};

/// Follows each complete snapshot of a copy, and has its id (u64) as the payload. A snapshot may be the only file with
/// the objects of a state transfer, so its loss must be noticed even before a manifest lists it.
inline constexpr auto snapshot_record = record_kind{10};

inline constexpr std::string_view manifest_name = "manifest";
inline constexpr std::string_view shard_file_prefix = "shard-";

struct stored_copy {
    copy_tag tag = {};
    /// The copy has had a snapshot with at least this id; 0 if none is known.
    std::uint64_t snapshot_id = 0;
    /// The latest snapshot that can be found. It is not a part of the manifest file.
    std::optional<snapshot_head> head = {};

    [[nodiscard]] bool has_lost_snapshot() const noexcept { return (head ? head->id : 0) < snapshot_id; }

    /// The first record that the snapshot may lack.
    [[nodiscard]] std::uint64_t next_record() const noexcept { return head ? head->next_record : 1; }
};

/// The value of an entry in the record of whole copies; see codec::whole_copy.
struct whole_mark {
    std::uint64_t first_incarnation = 0;
    std::uint32_t step = 0;

    /// Returns the lowest mark from this one on with which the node is no keeper.
    [[nodiscard]] whole_mark withdrawn() const noexcept { return {first_incarnation, step + step % 2}; }

    friend auto operator<=>(const whole_mark&, const whole_mark&) = default;
};

using whole_mark_map = std::map<std::pair<shard_id, node_id>, whole_mark>;

struct manifest {
    /// No copy needs a record before this one.
    std::uint64_t first_record = 1;
    /// The copies from this number on are younger than the manifest.
    std::uint64_t next_copy = 1;
    /// The names of the keyspaces, by id.
    std::map<std::uint64_t, std::string> names;
    /// The ids of the keyspaces with factor 1.
    std::set<std::uint64_t> unreplicated;
    /// The copies, by number.
    std::map<std::uint64_t, stored_copy> copies;
    /// The whole copies on all nodes. They are not in the journal, whose damage they must outlast.
    whole_mark_map whole_marks;

    // --- The findings of read_manifest().

    bool has_file = false;
    /// True if the file is unreadable or missing. The copies are then those of the snapshots and of the journal.
    bool is_lost = false;
    /// The paths of unfinished snapshots, and of the snapshots of dropped copies.
    std::vector<std::string> leftovers;

    /// Returns null if the copy was dropped. Adds a copy that is younger than the manifest.
    [[nodiscard]] stored_copy* find(const copy_tag& tag);
    /// Calls take_tag(). Returns the copy that needs the record; null if it was dropped, or if its snapshot is later.
    /// Takes note of a snapshot_record, which no copy needs.
    [[nodiscard]] stored_copy* route(record& tagged);
    /// Removes each copy whose shard has a later one. Returns true if there was any: the manifest is then outdated.
    bool remove_superseded();
    /// Returns a number above those of all copies, including the dropped ones.
    [[nodiscard]] std::uint64_t unused_copy() const noexcept;
    /// Returns the first record that is later than all snapshots.
    [[nodiscard]] std::uint64_t end_of_snapshots() const noexcept;
    /// Returns the keyspace's name in quotes, or else its id.
    [[nodiscard]] std::string describe_keyspace(std::uint64_t keyspace) const;

    [[nodiscard]] std::vector<std::byte> encode() const;
    /// Throws errc::unsupported_format, and std::system_error if the bytes are malformed.
    [[nodiscard]] static manifest decode(std::span<const std::byte> encoded);
};

/// Reads the manifest and the heads of all snapshots. The result always has the copy 0. Throws the errors of net::file,
/// and errc::unsupported_format.
[[nodiscard]] net::task<manifest> read_manifest(std::string directory);

/// Replaces the manifest atomically and durably by a result of manifest::encode().
[[nodiscard]] net::task<> write_manifest(std::string directory, std::vector<std::byte> encoded);

/// Writes and syncs a manifest file, which the caller has yet to rename.
[[nodiscard]] net::task<> write_manifest_file(std::string path, std::vector<std::byte> encoded);

} // namespace phoenix::replication
