// Placement: keeps each object on N of the M members, instead of on all of them.
//
// The first call of node::open_keyspace() adds this service to the node. docs/guides/keyspaces.md describes moves,
// levels and the features that placed objects lack. Use the service only on the loop's thread.
#pragma once

#include <phoenix/replication/keyspace.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "base/builtin_protocol.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class keyspace_service final : public builtin_protocol {
public:
    /// The service must outlive its node, and serves only one node. Throws errc::invalid_options.
    explicit keyspace_service(const node_options& options = {});
    ~keyspace_service() override;

    /// Adds a keyspace, which lives as long as the service. Call it at any time, with equal options on all
    /// members. Throws like node::open_keyspace().
    keyspace& add_keyspace(const keyspace_options& options);

    /// Calls `visit` for up to `count` shards, after skipping `first` of them. The keyspaces follow each other in the
    /// order of their ids.
    void visit_shards(
        std::size_t first, std::size_t count,
        const std::function<void(const keyspace_options&, std::uint32_t, shard_status)>& visit) const;

private:
    struct parts;

    [[nodiscard]] std::string_view name() const noexcept override { return "keyspace"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void attach(const node_context& node) override;
    void detach() noexcept override;
    [[nodiscard]] net::task<> run() override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;
    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;
    [[nodiscard]] std::uint64_t bulk_window() const noexcept override;
    [[nodiscard]] bool delays_stop() const noexcept override;
    [[nodiscard]] bool is_throttled() const noexcept override;
    void set_leaving(leaving_step step) override;
    [[nodiscard]] std::string leaving_obstacle() const override;
    void for_each_copy(const std::function<void(replication::detail::shard&)>& visit) const override;
    void add_full_syncs(node_id peer, std::vector<net::task<result<transfer_status>>>& syncs) const override;
    void add_inventory(const inventory_query& query, inventory& found) const override;
    void add_status(node_status& status) const override;
    void write_metrics(telemetry::metric_writer& out) const override;

    /// Copies the node's identity, phase and members, and reassigns the shards if these have changed.
    void observe_node(net::monotonic_time now);

    const std::unique_ptr<parts> parts_;
    /// Both are null before attach().
    const crdt::replica_id* node_self_ = nullptr;
    const membership* others_ = nullptr;
};

} // namespace phoenix::replication
