// The settings that a node shares with a protocol that hosts further replication domains.
#pragma once

#include <phoenix/replication/shard/delta/delta_options.hpp>
#include <phoenix/replication/shard/repair/repair_options.hpp>
#include <phoenix/replication/shard/store/object_store.hpp>
#include <phoenix/replication/shard/store/type_registry.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

namespace phoenix::net {
class loop;
}

namespace phoenix::replication {
class memory_census;
}

namespace phoenix::replication::placement {

struct domain_settings {
    net::loop* loop = nullptr;
    type_registry types = {};
    store_options store = {};
    delta_options delta = {};
    repair_options repair = {};
    /// The key for the hashes of anti-entropy.
    std::vector<std::byte> repair_key = {};
    /// These three refer to the node. A protocol outlives its node, so use them only during calls from the node.
    std::function<std::uint64_t()> cluster_time = {};
    std::function<bool()> is_fenced = {};
    memory_census* census = nullptr;
};

} // namespace phoenix::replication::placement
