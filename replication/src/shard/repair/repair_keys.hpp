// The keys with which a node hashes its objects. Its shards share one instance, which changes with the node's secret.
#pragma once

#include <phoenix/replication/detail/sha256.hpp>

namespace phoenix::replication {

struct repair_keys {
    /// Known to all who have the secret.
    digest256 members{};
    /// For clients with a client key. With the other key, they could craft values that hide a difference between members.
    digest256 clients{};
};

} // namespace phoenix::replication
