// Saves and restores the objects of a keyspace through ordinary requests, so that it does not matter where they are.
#pragma once

#include <phoenix/replication/backup/backup_catalog.hpp>
#include <phoenix/replication/keyspace/keyspace.hpp>

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace phoenix::replication::placement::detail {

class keyspace_backup final : public replication::detail::backup_space {
public:
    /// Defines the operations of the replicas. Both arguments must outlive the node's run().
    keyspace_backup(keyspace& space, replication::detail::backup_catalog& catalog);

    [[nodiscard]] net::task<> save(replication::detail::backup_writer& out,
                                   replication::detail::attendance members) override;
    [[nodiscard]] net::task<> restore(std::span<const std::byte> objects,
                                      replication::detail::restore_rules rules,
                                      restore_result& counts) override;

private:
    /// Saves the first keys, which must be in one shard, and returns their number.
    [[nodiscard]] net::task<std::size_t> save_some(std::span<const std::string> keys, consistency_level level,
                                                   replication::detail::backup_writer& out);
    [[nodiscard]] net::task<> restore_shard(std::uint32_t shard, std::span<const std::byte> objects,
                                            replication::detail::restore_rules rules, restore_result& counts);

    keyspace& space_;
    const std::uint64_t fetch_;
    const std::uint64_t restore_;
};

} // namespace phoenix::replication::placement::detail
