// A distributed cache of byte strings, with TTLs, size limits, and invalidation under leases. A node with agents has
// one.
//
//   const result<> stored = co_await cache.put("price", bytes, 5min, 2s);
//   const std::optional<cache_entry> found = co_await cache.get("price", 100ms);
//
// A read that begins after an update was done never returns an older value, on any node. A miss is always possible.
// docs/guides/agents.md describes the limits of this guarantee.
//
// Use the service only on the loop's thread. It must outlive its node and its tasks, and serves only one node. A
// cancelled task throws net::errc::canceled; its update then has the outcome `unknown`.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "agents/cache/cache_client.hpp"
#include "agents/cache/cache_owner.hpp"
#include "cluster/membership.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::agents {

class cache_service final : public protocol {
public:
    /// Throws errc::invalid_options.
    cache_service(net::loop& owner, const cache_options& options);

    /// Returns this node's own entry or its leased copy, and marks it as recently used; null if there is none, or if
    /// its TTL has passed. The result is valid until the next call of the service or the next suspension.
    [[nodiscard]] const cache_entry* find(std::string_view key);

    /// Returns the result of find(), or else asks the key's owner. Any failure is a miss. Concurrent calls for one key
    /// share a request.
    [[nodiscard]] net::task<std::optional<cache_entry>> get(std::string key, net::nanoseconds timeout);

    /// Stores a value at the key's owner. `ttl` counts from that moment; 0 means none. The update is `ok` once no
    /// node can serve an older value, and `unconfirmed` if a holder still can at the timeout. It is `rejected` if it
    /// exceeds a limit, or if the owner is not linked and ready in time. It is `unknown` if the reply is missing.
    [[nodiscard]] net::task<result<>> put(std::string key, std::vector<std::byte> value, net::nanoseconds ttl,
                                          net::nanoseconds timeout);

    /// Like put(), but only if the owner's entry has this version; 0 means that it has no entry. Otherwise the
    /// update is rejected with errc::conflict, and this node drops its copy.
    [[nodiscard]] net::task<result<>> put_if(std::string key, std::uint64_t version,
                                             std::vector<std::byte> value, net::nanoseconds ttl,
                                             net::nanoseconds timeout);

    /// Removes the entry and all copies. The outcomes are those of put().
    [[nodiscard]] net::task<result<>> remove(std::string key, net::nanoseconds timeout);

    /// Asks a node for the next few keys of its own entries that begin with `prefix` and follow `after`. They ascend.
    /// Returns none after the last key, and after any failure.
    [[nodiscard]] net::task<std::vector<std::string>> keys_at(node_id owner, std::string prefix,
                                                              std::string after, net::nanoseconds timeout);

    /// Sets the only observer, which must live as long as the node runs.
    void set_observer(cache_observer& observer) noexcept { shared_.observer = &observer; }

    /// Asks the owner for a watched key, which also renews the lease. The observer gets the answer, if one arrives.
    /// Returns false if the owner cannot be asked now.
    bool refresh(const std::string& key);

    /// Returns the current length of a lease. It follows the round trip: see cache_options::lease_max.
    [[nodiscard]] net::nanoseconds lease() const noexcept { return shared_.lease; }

    /// Returns the id of the key's owner, according to this node's member list; 0 before the node runs.
    [[nodiscard]] node_id owner_of(std::string_view key) const noexcept { return shared_.owner_of(key); }

    [[nodiscard]] cache_status status() const;

    // --- protocol
    [[nodiscard]] std::string_view name() const noexcept override { return "cache"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void attach(const node_context& node) override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;

    void receive(net::monotonic_time /*now*/, link_id /*link*/,
                 const codec::received_frame& /*frame*/) override {}

    void tick(net::monotonic_time now, protocol_output& out) override;

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

    [[nodiscard]] bool delays_stop() const noexcept override;
    void write_metrics(telemetry::metric_writer& out) const override;

private:
    /// Lets the observer of a watched key see the update, or a later one, before it returns.
    [[nodiscard]] net::task<result<>> update(codec::cache_request request, net::nanoseconds timeout);
    /// True if a later process with the same node id is known.
    [[nodiscard]] bool is_replaced(const crdt::replica_id& process) const noexcept;
    /// Follows the node's identity, phase and member list. Call it only during calls from the node.
    void observe_node();
    void answer_with_promise(const rpc_call& call, const codec::cache_promise_request& ask);
    void answer_with_keys(call_id call, const codec::rpc_value& request);

    detail::cache_context shared_;
    detail::authority authority_{shared_};
    detail::cache_owner owner_{shared_, authority_};
    detail::cache_client client_{shared_};
    subscription serving_;
    subscription serving_keys_;
    subscription serving_promises_;
    subscription serving_revocations_;

    const crdt::replica_id* node_self_ = nullptr;
    const membership* others_ = nullptr;
    membership::version_type observed_;
    std::uint64_t view_ = 0;
    net::monotonic_time next_tick_ = net::no_deadline;
    std::uint64_t hits_ = 0;
    std::uint64_t misses_ = 0;
};

} // namespace phoenix::replication::agents
