// The parts of a node that backups and restores need beside its ordinary objects and its Raft groups.
#pragma once

#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/keyspace.hpp>

#include "node/backup/backup_file.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::detail {

/// The timeout of each request to a shard or a Raft group.
inline constexpr net::nanoseconds backup_timeout = std::chrono::seconds(10);

class shard;

/// A keyspace, for backups and for phoenix-admin. This interface keeps their libraries independent of its own.
class backed_up_keyspace {
public:
    virtual ~backed_up_keyspace() = default;

    [[nodiscard]] virtual std::uint32_t shards() const noexcept = 0;

    /// See keyspace::read_barrier().
    [[nodiscard]] virtual net::task<result<shard_list>> read_barrier(shard_list shards,
                                                                     consistency_level wanted,
                                                                     net::nanoseconds timeout,
                                                                     causal_token* token) = 0;

    /// Adds a shard to a backup, from a copy that has reached `seen`. Throws the errors of net::file. Both references
    /// must outlive the task.
    [[nodiscard]] virtual net::task<result<>> save(std::uint32_t shard, causal_token& seen,
                                                   backup_writer& out) = 0;

    /// See keyspace::shard_of(), shard_status::replicas and raw_keyspace::serving_copy().
    [[nodiscard]] virtual std::uint32_t shard_of(std::string_view key) const = 0;
    [[nodiscard]] virtual std::vector<node_id> replicas(std::uint32_t number) const = 0;
    [[nodiscard]] virtual shard* serving_copy(std::uint32_t number) const = 0;

    /// See raw_keyspace::has_opened_everywhere().
    [[nodiscard]] virtual bool has_opened_everywhere() const = 0;
};

struct backup_catalog {
    /// All open keyspaces, including those of fields.
    std::map<std::string, std::unique_ptr<backed_up_keyspace>> keyspaces;
    /// The names of the open Raft groups that are not saved.
    std::set<std::string, std::less<>> skipped_groups;
    /// Held while a backup is written.
    net::semaphore turn{1};
    /// If set, gets the backup_summary::time of each complete backup that an admin client has stored.
    std::function<void(std::uint64_t)> on_stored;
};

} // namespace phoenix::replication::detail
