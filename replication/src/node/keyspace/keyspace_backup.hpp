// Saves the shards of a keyspace, each from one of its copies, which may be on any node.
//
// The node that writes the backup asks for one item after the other. A request may be repeated, or reach another
// replica, so it names the copy and the number of the item. The copy keeps its last answer.
#pragma once

#include <phoenix/replication/keyspace.hpp>

#include "node/backup/backup_catalog.hpp"
#include "node/backup/shard_export.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

class keyspace_backup final : public backed_up_keyspace {
public:
    /// Defines the operation of the replicas. `owner` and `space` must outlive the node's run().
    keyspace_backup(net::loop& owner, node_id self, keyspace& space);

    [[nodiscard]] std::uint32_t shards() const noexcept override { return space_.options().shards; }

    [[nodiscard]] net::task<result<shard_list>> read_barrier(shard_list shards, consistency_level wanted,
                                                             net::nanoseconds timeout,
                                                             causal_token* token) override {
        return space_.read_barrier(std::move(shards), call_options(wanted, timeout, token));
    }

    [[nodiscard]] net::task<result<>> save(std::uint32_t shard, causal_token& seen,
                                           backup_writer& out) override;

    [[nodiscard]] std::uint32_t shard_of(std::string_view key) const override { return space_.shard_of(key); }

    [[nodiscard]] std::vector<node_id> replicas(std::uint32_t number) const override {
        return space_.status(number).replicas;
    }

    [[nodiscard]] shard* serving_copy(std::uint32_t number) const override {
        return raw_keyspace::of(space_).serving_copy(number);
    }

    [[nodiscard]] bool has_opened_everywhere() const override {
        return raw_keyspace::of(space_).has_opened_everywhere();
    }

private:
    struct item_request {
        void write(crdt::byte_writer& out) const;
        [[nodiscard]] static item_request read(crdt::byte_reader& in);

        node_id caller;
        std::uint32_t shard;
        /// A random number for each attempt to save the shard.
        std::uint64_t pass;
        /// Counts from 0.
        std::uint64_t item = 0;
        /// The copy that has sent the first item.
        crdt::replica_id source = {};
    };

    /// The copy that answers, and the item. That is empty if this copy does not have the pass.
    using item_reply = std::pair<crdt::replica_id, std::string>;

    struct served_pass {
        std::uint64_t number;
        shard_export objects;
        /// The number of the last item, and its bytes.
        std::uint64_t item = 0;
        std::string last = {};
    };

    /// Fails with errc::interrupted if the pass is lost, so that the shard must be saved anew.
    [[nodiscard]] net::task<result<>> try_to_save(std::uint32_t shard, causal_token& seen,
                                                  backup_writer& out);
    [[nodiscard]] operation_effect serve(const operation_call& input);

    net::loop& loop_;
    const node_id self_;
    keyspace& space_;
    const std::uint64_t operation_;
    /// By the caller. A caller saves one shard at a time, so its next pass frees this one.
    std::map<node_id, served_pass> passes_;
};

} // namespace phoenix::replication::detail
