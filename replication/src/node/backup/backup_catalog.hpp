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
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class backup_writer;
struct saved_object;

/// The timeout of each request to a shard or a Raft group.
inline constexpr net::nanoseconds backup_timeout = std::chrono::seconds(10);

/// The name of the backup_section of all fields of agents, and that of their Raft group, which is not saved as such.
inline constexpr const char* fields_section = codec::client_subscribe::agent_fields;

inline constexpr const char* not_replaceable = "it cannot be overwritten, since its type cannot be removed";

/// The state of one call of write_backup().
struct backup_run {
    /// Records that some data may be missing. Throws errc::unavailable unless the backup may be partial.
    void omit(const std::string& data);

    /// Returns the level at which a shard is read; nothing if it is left out.
    [[nodiscard]] std::optional<consistency_level> level_of(const std::string& space,
                                                            std::uint32_t shard) const;

    backup_options options;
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
};

/// The state of one call of restore_backup().
struct restore_run {
    restore_rules rules;
    /// By keyspace, the shards of the selected objects.
    std::map<std::string, std::set<std::uint32_t>> shards = {};
    bool needs_lock = false;
    /// Names the writes that were read or made in these shards.
    causal_token seen = {};
    restore_result counts = {};
};

/// A keyspace, or the fields of all agents. This interface keeps the node's library independent of theirs.
class backup_section {
public:
    virtual ~backup_section() = default;

    /// Adds items of objects.
    [[nodiscard]] virtual net::task<> save(backup_writer& out, backup_run& run) = 0;

    /// Records the needs of an object in restore_run::shards and `needs_lock`.
    virtual void plan(const saved_object& saved, restore_run& run) = 0;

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
};

struct backup_catalog {
    /// Writes a sequence of saved_object to a store. Throws crdt::decode_error, and the errors of writes.
    void restore(const restore_target& target, std::span<const std::byte> objects, const restore_rules& rules,
                 restore_result& counts);

    /// False if the objects of a type would add up if two nodes restored them.
    [[nodiscard]] bool is_idempotent(std::uint64_t type) const;

    [[nodiscard]] bool has_leaving_copies() const;

    /// The node's types.
    const type_registry* types = nullptr;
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
