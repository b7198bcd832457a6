// The parts of a node that take part in backups and restores.
#pragma once

#include <phoenix/codec/client_messages.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/backup.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

class backup_writer;

/// The timeout of each request to a shard or a Raft group.
inline constexpr net::nanoseconds backup_timeout = std::chrono::seconds(10);

/// The name of the backup_space of all fields of agents, and that of their Raft group, which is not saved as such.
inline constexpr const char* fields_space = codec::client_subscribe::agent_fields;

inline constexpr const char* needs_all_members = "it can be restored only while all members answer";
inline constexpr const char* not_replaceable = "it cannot be overwritten, since its type cannot be removed";

/// The result of calling all members at the start of a backup or a restore.
struct attendance {
    /// The number of members that have answered, and the ids of the others.
    std::size_t present = 1;
    std::vector<node_id> absent = {};

    /// True if no write of an earlier restore can be missed.
    [[nodiscard]] bool is_complete() const noexcept { return absent.empty(); }

    [[nodiscard]] bool is_majority() const noexcept { return present > absent.size(); }

    /// Returns the highest level that a shard with these replicas can meet.
    [[nodiscard]] consistency_level level_for(std::span<const node_id> replicas) const {
        const auto is_present = [this](node_id each) {
            return std::ranges::count(absent, each) == 0;
        };
        return level_of(static_cast<std::size_t>(std::ranges::count_if(replicas, is_present)));
    }

    /// Returns the highest level that all shards with this replication factor can meet.
    [[nodiscard]] consistency_level level_for(std::size_t factor) const {
        const std::size_t replicas = std::min(factor, present + absent.size());
        return level_of(replicas - std::min(replicas, absent.size()));
    }

private:
    [[nodiscard]] static consistency_level level_of(std::size_t nodes) {
        return nodes > 1 ? consistency_level::nodes(nodes) : consistency_level::local;
    }
};

struct restore_rules {
    bool overwrite = false;
    attendance members;
};

/// A keyspace, or the fields of all agents. This interface keeps the node's library independent of theirs.
class backup_space {
public:
    virtual ~backup_space() = default;

    /// Adds items of objects.
    [[nodiscard]] virtual net::task<> save(backup_writer& out, attendance members) = 0;

    /// Writes a sequence of saved_object, wherever they belong.
    [[nodiscard]] virtual net::task<> restore(std::span<const std::byte> objects, restore_rules rules,
                                              restore_result& counts) = 0;
};

struct backup_catalog {
    /// Writes a sequence of saved_object to a store. Throws crdt::decode_error, and the errors of writes.
    void restore(const restore_target& target, std::span<const std::byte> objects, const restore_rules& rules,
                 restore_result& counts);

    std::map<std::string, std::unique_ptr<backup_space>> spaces;
    /// The ordinary objects of the types with these ids are saved by a backup_space.
    std::set<std::uint64_t> delegated_types;
    /// By the id of the type.
    std::map<std::uint64_t, object_restorer> object_restorers;
    std::map<std::string, group_restorer> group_restorers;
    /// Held during a backup or a restore.
    net::semaphore turn{1};
};

} // namespace phoenix::replication::detail
