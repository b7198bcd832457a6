// The state that the parts of a cache_service share.
#pragma once

#include <phoenix/codec/detail/generated/cache.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/protocol.hpp>

#include "agents/cache/cache_observer.hpp"
#include "agents/cache/cache_store.hpp"
#include "keyspace/rendezvous.hpp"
#include "transport/rpc_service.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace phoenix::replication::agents::detail {

inline constexpr wire_method promise_method{
    .name = "phoenix.cache.promise", .calls_max = 1, .lane = codec::lane::control};

/// A revocation must never be refused, since the sender of an update gets its reply without having confirmed one.
/// cache_owner::read() bounds the unanswered revocations instead.
inline constexpr wire_method revoke_method{"phoenix.cache.revoke", SIZE_MAX};

struct cache_link {
    crdt::replica_id peer;
    /// See link_peer::round_trip.
    std::function<net::nanoseconds()> round_trip = {};
    net::monotonic_time next_ask = {};
    /// True if the peer has answered the last ask that it has no cache. It is then asked seldom, and holds no leases.
    bool lacks_cache = false;
};

struct cache_context {
    cache_context(net::loop& owner, const cache_options& settings)
        : loop(owner), options(settings), store(settings, owner.random()) {}

    /// Reads the clock. The loop's cached time would not show a stall within the current turn, which may outlast a
    /// lease.
    [[nodiscard]] net::monotonic_time now() const noexcept { return loop.backend().now(); }

    /// Returns the end of a period that another node has granted, in answer to a request sent at `sent`.
    [[nodiscard]] net::monotonic_time end_of(net::monotonic_time sent,
                                             net::nanoseconds granted) const noexcept {
        return net::later(sent, granted - std::chrono::ceil<net::nanoseconds>(granted * options.clock_drift));
    }

    /// Returns 0 if there are no members.
    [[nodiscard]] node_id owner_of(std::string_view key) const noexcept {
        const std::uint64_t hash = crdt::hash_bytes(key_bytes_of(key));
        std::pair<std::uint64_t, std::uint64_t> best;
        for (const node_id node : members) {
            best = std::max(best, {replication::score_of(hash, 0, node), node});
        }
        return node_id(best.second);
    }

    [[nodiscard]] bool is_watched(std::string_view key) const {
        return observer != nullptr && observer->watches(key);
    }

    /// Replies share the lane of revocations, so that a revocation cannot overtake the reply that grants its lease.
    [[nodiscard]] wire_method method() const noexcept {
        return {.name = "phoenix.cache", .calls_max = options.requests_max, .lane = revoke_method.lane};
    }

    net::loop& loop;
    const cache_options options;
    /// The longest lease that this node grants or uses now. Only the authority changes it.
    net::nanoseconds lease = options.lease;
    cache_store store;
    std::map<link_id, cache_link> links;
    /// Null until the service is added to a node.
    std::shared_ptr<rpc_service> calls;

    crdt::replica_id self{};
    /// Ascending.
    std::vector<node_id> members;
    bool is_stopping = false;
    cache_observer* observer = nullptr;
};

} // namespace phoenix::replication::agents::detail
