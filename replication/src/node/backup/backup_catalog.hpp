// The parts of a node that take part in backups and restores.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/backup.hpp>
#include <phoenix/replication/unstable.hpp>

#include "node/backup/restore_lock.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication {
class memory_census;
}

namespace phoenix::replication::detail {

class backup_writer;
class part_client;
class shard_access;
struct saved_object;

/// The timeout of each request to a shard or a Raft group.
inline constexpr net::nanoseconds backup_timeout = std::chrono::seconds(10);

/// The name of the backup_section of all fields of agents, and that of their Raft group, which is not saved as such.
inline constexpr const char* fields_section = codec::client_subscribe::agent_fields;

inline constexpr const char* saved_unfinished =
    "it was incomplete when it was saved, since a restore had not finished it";

/// True if the object has the marker of a restore_step.
[[nodiscard]] bool is_unfinished(const stored_object& object);

/// Counts a saved object, and returns true, if its deadline forbids restoring it. Its last part may stand for it.
[[nodiscard]] bool count_if_void(const stored_object& saved, std::uint64_t now, restore_result& counts);

/// Runs `attempt` again while it throws errc::memory_full, for at most `backup_timeout`. Memory comes free as the peers
/// acknowledge batches, the disk takes the journal, and replaced data is collected. `attempt` must outlive the task.
[[nodiscard]] net::task<> retry_while_full(const std::function<net::task<>()>& attempt);

void add_counts(restore_result& sum, const restore_result& counts);
void write_counts(crdt::byte_writer& out, const restore_result& counts);
/// Throws crdt::decode_error.
[[nodiscard]] restore_result read_counts(crdt::byte_reader& in);

/// The place of an object: a shard of a keyspace, or the ordinary objects if `space` is null.
struct object_home {
    shard_access* space = nullptr;
    std::uint32_t shard = 0;
};

/// The requests of a part_client to the part_server at an object's home (object_parts.hpp).
enum class part_request : std::uint8_t { is_large, fetch, check_room, write };

/// The state of one call of write_backup().
struct backup_run {
    /// Records that some data may be missing. Throws errc::unavailable unless the backup may be partial.
    void omit(const std::string& data);

    /// Returns the level at which a shard is read; nothing if it is left out.
    [[nodiscard]] std::optional<consistency_level> level_of(const std::string& space,
                                                            std::uint32_t shard) const;

    backup_options options;
    part_client& parts;
    std::vector<std::string> omitted = {};
    /// By keyspace, the shards that lack a majority: true if one of their copies has answered.
    std::map<std::string, std::map<std::uint32_t, bool>> degraded = {};
    /// Names the writes that were read from the other shards.
    causal_token seen = {};
};

struct restore_rules {
    bool overwrite = false;
    /// The result of restore_lock::acquire(); 0 without the lock.
    std::uint64_t ticket = 0;

    void write(crdt::byte_writer& out) const;
    [[nodiscard]] static restore_rules read(crdt::byte_reader& in);
};

/// The place of a write among the parts of its object. The default stands for a whole object.
struct part_position {
    bool is_first = true;
    bool is_last = true;
    /// True if the object has content from earlier parts. These may have been empty.
    bool has_begun = false;
    /// A result of restore_step::marker_for().
    std::uint64_t marker = 0;
};

enum class part_outcome : std::uint8_t {
    counted,   ///< the object is in the restore_result, and needs no further parts
    unchanged, ///< `has_begun` stays as it was
    written,
};

/// The state of one call of restore_backup().
struct restore_run {
    restore_rules rules;
    part_client& parts;
    /// By keyspace, the shards of the selected objects.
    std::map<std::string, std::set<std::uint32_t>> shards = {};
    bool needs_lock = false;
    /// Names the writes that were read or made in these shards.
    causal_token seen = {};
    restore_result counts = {};
    /// The key of a large object that may have some of its parts, but not all.
    std::optional<std::string> unfinished_key = {};
};

/// A keyspace, or the fields of all agents. This interface keeps the node's library independent of theirs.
class backup_section {
public:
    virtual ~backup_section() = default;

    /// Adds items of objects.
    [[nodiscard]] virtual net::task<> save(backup_writer& out, backup_run& run) = 0;

    /// Records the needs of an object in restore_run::shards, and those of a field in `needs_lock`.
    virtual void plan(const saved_object& saved, restore_run& run) = 0;

    /// Returns the place for the parts of a large object, or the reason for restore_result::skipped.
    [[nodiscard]] virtual result<object_home> home_of(const saved_object& saved) = 0;

    /// Writes a sequence of saved_object, wherever they belong.
    [[nodiscard]] virtual net::task<> restore(std::span<const std::byte> objects, restore_run& run) = 0;
};

/// The shards of a keyspace, which documents the barriers.
class shard_access {
public:
    virtual ~shard_access() = default;

    [[nodiscard]] virtual shard_list all() const = 0;
    [[nodiscard]] virtual bool has_leaving_copies() const = 0;
    [[nodiscard]] virtual net::task<result<shard_list>> read_barrier(shard_list shards,
                                                                     consistency_level wanted,
                                                                     net::nanoseconds timeout,
                                                                     causal_token* token) = 0;
    [[nodiscard]] virtual net::task<result<shard_list>> write_barrier(shard_list shards,
                                                                      consistency_level wanted,
                                                                      net::nanoseconds timeout,
                                                                      causal_token* token) = 0;

    /// Returns the answer of a replica's part_server. Throws std::system_error. See request_options.
    [[nodiscard]] virtual net::task<std::vector<std::byte>> ask(std::uint32_t shard, part_request kind,
                                                                std::vector<std::byte> argument,
                                                                causal_token* token, node_id preferred) = 0;
};

struct backup_catalog {
    /// Writes a sequence of saved_object to a store. Throws crdt::decode_error, and the errors of writes. After
    /// errc::memory_full, nothing was written.
    [[nodiscard]] restore_result restore(const restore_target& target, std::span<const std::byte> objects,
                                         const restore_rules& rules);

    /// Like restore(), for one part of an object.
    [[nodiscard]] part_outcome restore_part(const restore_target& target, const saved_object& saved,
                                            const restore_rules& rules, const part_position& at,
                                            restore_result& counts);

    /// Throws errc::memory_full unless this node has memory for the writes of a restore.
    void check_room() const;

    /// False if the objects of a type would add up if two nodes restored them. `type` is null if it is unknown.
    [[nodiscard]] bool is_idempotent(const object_type* type) const;

    [[nodiscard]] bool has_leaving_copies() const;

    /// That of the node, which includes all its shards.
    const memory_census* census = nullptr;
    std::map<std::string, std::unique_ptr<backup_section>> spaces;
    /// All keyspaces, including those of fields.
    std::map<std::string, std::unique_ptr<shard_access>> keyspaces;
    /// The ordinary objects of the types with these ids are saved by a backup_section.
    std::set<std::uint64_t> delegated_types;
    /// By the id of the type.
    std::map<std::uint64_t, object_restorer> object_restorers;
    std::map<std::string, group_restorer> group_restorers;
    /// Held during a backup or a restore.
    net::semaphore turn{1};
    restore_lock lock{[this] {
        return has_leaving_copies();
    }};
};

} // namespace phoenix::replication::detail
