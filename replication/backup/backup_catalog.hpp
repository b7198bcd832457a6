// The parts of a node that take part in backups and restores.
#pragma once

#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/backup.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>

namespace phoenix::replication::detail {

class backup_writer;

/// The timeout of each request to a shard or a Raft group.
inline constexpr net::nanoseconds backup_timeout = std::chrono::seconds(10);

struct restore_rules {
    bool overwrite = false;
    /// The number of members if all of them have answered, so that no write of an earlier restore is missed; else 0.
    std::size_t members = 0;
};

/// A keyspace. This interface keeps the node's library independent of that of the keyspaces.
class backup_space {
public:
    virtual ~backup_space() = default;

    /// Adds the objects of all shards.
    [[nodiscard]] virtual net::task<> save(backup_writer& out) = 0;

    /// Has the replicas call backup_catalog::restore().
    [[nodiscard]] virtual net::task<> restore(std::span<const std::byte> objects, restore_rules rules,
                                              restore_result& counts) = 0;
};

struct backup_catalog {
    /// Writes a sequence of saved_object to a store. Throws crdt::decode_error, and the errors of writes.
    void restore(const restore_target& target, std::span<const std::byte> objects, const restore_rules& rules,
                 restore_result& counts);

    std::map<std::string, std::unique_ptr<backup_space>> spaces;
    /// By the id of the type.
    std::map<std::uint64_t, object_restorer> object_restorers;
    std::map<std::string, group_restorer> group_restorers;
    /// Held during a backup or a restore.
    net::semaphore turn{1};
};

} // namespace phoenix::replication::detail
