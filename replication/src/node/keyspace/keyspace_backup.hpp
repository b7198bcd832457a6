// Saves and restores the objects of a keyspace through ordinary requests, so that it does not matter where they are.
#pragma once

#include <phoenix/replication/keyspace.hpp>

#include "node/backup/backup_catalog.hpp"
#include "node/backup/object_parts.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class keyspace_shards final : public replication::detail::shard_access {
public:
    /// Defines the operation of the replicas. Both arguments must outlive the node's run().
    keyspace_shards(keyspace& space, replication::detail::backup_catalog& catalog);

    [[nodiscard]] shard_list all() const override { return space_.shards_with({}); }

    [[nodiscard]] bool has_leaving_copies() const override { return space_.status().leaving > 0; }

    [[nodiscard]] net::task<result<shard_list>> read_barrier(shard_list shards, consistency_level wanted,
                                                             net::nanoseconds timeout,
                                                             causal_token* token) override {
        return space_.read_barrier(std::move(shards), wanted, timeout, token);
    }

    [[nodiscard]] net::task<result<shard_list>> write_barrier(shard_list shards, consistency_level wanted,
                                                              net::nanoseconds timeout,
                                                              causal_token* token) override {
        return space_.write_barrier(std::move(shards), wanted, timeout, token);
    }

    [[nodiscard]] net::task<std::vector<std::byte>> ask(std::uint32_t shard, part_request kind,
                                                        std::vector<std::byte> argument, causal_token* token,
                                                        node_id preferred) override;

private:
    [[nodiscard]] operation_effect serve(const operation_call& input);

    keyspace& space_;
    part_server parts_;
    const std::uint64_t operation_;
};

class keyspace_backup final : public replication::detail::backup_section {
public:
    /// Defines the operations of the replicas. Both arguments must outlive the node's run().
    keyspace_backup(keyspace& space, replication::detail::backup_catalog& catalog);

    [[nodiscard]] net::task<> save(replication::detail::backup_writer& out,
                                   replication::detail::backup_run& run) override;
    void plan(const replication::detail::saved_object& saved, replication::detail::restore_run& run) override;
    [[nodiscard]] result<object_home> home_of(const saved_object& saved) override;
    [[nodiscard]] net::task<> restore(std::span<const std::byte> objects,
                                      replication::detail::restore_run& run) override;

private:
    [[nodiscard]] net::task<> save_shard(std::uint32_t shard, consistency_level level, backup_writer& out,
                                         backup_run& run);
    /// Saves the first keys, which must be in one shard, and returns their number.
    [[nodiscard]] net::task<std::size_t> save_some(std::span<const std::string> keys, consistency_level level,
                                                   replication::detail::backup_writer& out, backup_run& run);
    [[nodiscard]] net::task<> restore_shard(std::uint32_t shard, std::span<const std::byte> objects,
                                            replication::detail::restore_run& run);

    replication::detail::backup_catalog& catalog_;
    keyspace& space_;
    const std::uint64_t fetch_;
    const std::uint64_t restore_;
};

} // namespace phoenix::replication::detail
