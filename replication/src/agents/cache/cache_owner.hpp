// The owner's side of the cache: answers gets, applies updates, and waits until the holders have dropped their copies.
#pragma once

#include "agents/cache/authority.hpp"

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <string>

namespace phoenix::replication::agents::detail {

class cache_owner {
public:
    cache_owner(cache_context& shared, authority& backing) noexcept
        : shared_(shared), authority_(backing), last_version_(shared.loop.random()) {}

    /// Answers a peer's get.
    void read(net::monotonic_time now, call_id call, const codec::cache_request& request);

    /// Answers an update, unless it must wait for holders.
    void update(net::monotonic_time now, call_id call, codec::cache_request request);

    /// Answers the updates that need not wait any longer.
    void tick(net::monotonic_time now);

    [[nodiscard]] net::monotonic_time next_tick() const noexcept { return next_tick_; }

    [[nodiscard]] std::size_t waiting_updates() const noexcept { return waiting_.size(); }

    /// Passes the entry of a watched key to the observer.
    void report(net::monotonic_time now, std::string_view key);

private:
    struct waiting_update {
        std::string key;
        /// Leases with higher numbers were granted after the update.
        std::uint64_t last_lease;
        call_id call;
        net::monotonic_time deadline;
    };

    /// Returns null if this node has no entry of its own for the key.
    [[nodiscard]] const cache_store::stored* find(net::monotonic_time now, std::string_view key) noexcept;
    /// Returns the reason why an update must not be applied, if there is one.
    [[nodiscard]] std::optional<codec::cache_outcome> refusal_of(net::monotonic_time now,
                                                                 const codec::cache_request& request);
    /// Tells all holders of the key to drop their copies. A confirmation ends the lease.
    void revoke(const std::string& key);
    /// Returns the time until which a holder may serve a value from before the update.
    [[nodiscard]] net::monotonic_time stale_until(const waiting_update& update) const noexcept;

    cache_context& shared_;
    authority& authority_;
    /// At most cache_options::requests_max.
    std::list<waiting_update> waiting_;
    std::uint64_t last_version_;
    net::monotonic_time next_tick_ = net::no_deadline;
};

} // namespace phoenix::replication::agents::detail
