// Saves and restores the objects of a keyspace through ordinary requests, so that it does not matter where they are.
#pragma once

#include <phoenix/replication/keyspace.hpp>

#include "node/backup/backup_catalog.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class keyspace_shards final : public replication::detail::shard_access {
public:
    explicit keyspace_shards(keyspace& space) noexcept : space_(space) {}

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

private:
    keyspace& space_;
};

class keyspace_backup final : public replication::detail::backup_section {
public:
    /// Defines the operations of the replicas. Both arguments must outlive the node's run().
    keyspace_backup(keyspace& space, replication::detail::backup_catalog& catalog);

    [[nodiscard]] net::task<> save(replication::detail::backup_writer& out,
                                   replication::detail::backup_run& run) override;
    void plan(const replication::detail::saved_object& saved, replication::detail::restore_run& run) override;
    [[nodiscard]] net::task<> restore(std::span<const std::byte> objects,
                                      replication::detail::restore_run& run) override;

private:
    [[nodiscard]] net::task<> save_shard(std::uint32_t shard, consistency_level level,
                                         replication::detail::backup_writer& out, causal_token* seen);
    /// Saves the first keys, which must be in one shard, and returns their number.
    [[nodiscard]] net::task<std::size_t> save_some(std::span<const std::string> keys, consistency_level level,
                                                   replication::detail::backup_writer& out,
                                                   causal_token* seen);
    [[nodiscard]] net::task<> restore_shard(std::uint32_t shard, std::span<const std::byte> objects,
                                            replication::detail::restore_run& run);
    /// Like result::throw_if_failed(), but names the shard.
    void expect_answer(const result<>& status, std::uint32_t shard) const;

    replication::detail::backup_catalog& catalog_;
    keyspace& space_;
    const std::uint64_t fetch_;
    const std::uint64_t restore_;
};

} // namespace phoenix::replication::detail
