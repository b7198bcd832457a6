// The parts of protocol.hpp that only the protocols and services of Phoenix itself use.
#pragma once

#include <phoenix/replication/protocol.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace phoenix::replication {

class failure_detector;
class member_host;
class membership;

struct shard_settings;

/// See node_context.
struct detail::node_internals {
    const membership& members;
    const failure_detector& detector;
    /// The settings for the shards of keyspaces.
    const shard_settings& shard_defaults;
    /// Control over the links and the members.
    member_host& host;
};

struct inventory;
struct inventory_query;
struct node_status;
struct transfer_status;

template <class T>
struct result;

namespace detail {
class shard;
}

/// The progress of a node that leaves the member list (member_service::leave).
enum class leaving_step : std::uint8_t {
    none,         ///< the node is not leaving, or has given up leaving
    handing_over, ///< the node waits until no protocol has an obstacle
    done,         ///< the node has asked for its removal; its links can close at any time
};

/// A protocol that serves clients, keeps data of the cluster, or reports in the node's status.
class builtin_protocol : public protocol {
public:
    /// True if this protocol also gets links to admin clients. An admin client (inspection.hpp) is a process that
    /// inspects a node's objects without joining the cluster. Clients (client.hpp) are admin clients, too.
    [[nodiscard]] virtual bool serves_admin_clients() const noexcept { return false; }

    /// True while a peer lags behind this protocol's data by more than slow_peer_options::lag_max (node_admin::is_throttled).
    [[nodiscard]] virtual bool is_throttled() const noexcept { return false; }

    /// Called at each step of leaving. A protocol that keeps data should stop accepting more, and hand it over.
    virtual void set_leaving(leaving_step /*step*/) {}

    /// Returns the reason why other nodes still depend on this protocol of a leaving node; empty if they do not.
    [[nodiscard]] virtual std::string leaving_obstacle() const { return {}; }

    /// Called when the node is about to be destroyed. Its parts (node_context) are still valid, and its tasks have ended.
    virtual void detach() noexcept {}

    /// For a protocol that hosts shards: calls `visit` with each copy of this node.
    virtual void for_each_copy(const std::function<void(detail::shard&)>& /*visit*/) const {}

    /// For a protocol that hosts shards: appends the tasks that fetch them in node_admin::request_full_sync().
    virtual void add_full_syncs(node_id /*peer*/,
                                std::vector<net::task<result<transfer_status>>>& /*syncs*/) const {}

    /// For a protocol that hosts shards: describes its keyspaces before a node is taken off the member list.
    virtual void add_inventory(const inventory_query& /*query*/, inventory& /*found*/) const {}

    /// Called by node::status().
    virtual void add_status(node_status& /*status*/) const {}
};

} // namespace phoenix::replication
