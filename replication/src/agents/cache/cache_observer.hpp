// Follows the entries of some keys of the cache (cache_service.hpp).
#pragma once

#include <phoenix/net/time.hpp>

#include "agents/cache/cache_entry.hpp"

#include <string_view>

namespace phoenix::replication::agents {

/// The functions must not change the cache.
class cache_observer {
public:
    /// True if the cache shall fetch this key again after a revocation, and before an update of this node returns.
    [[nodiscard]] virtual bool watches(std::string_view key) const = 0;

    /// Called with each answer of a watched key's owner; at the owner, also after each update. `entry` is null for a
    /// miss. `expiry` is the end of the TTL, late by the delay of the link.
    virtual void on_entry(std::string_view key, const cache_entry* entry, net::monotonic_time expiry) = 0;

protected:
    ~cache_observer() = default;
};

} // namespace phoenix::replication::agents
