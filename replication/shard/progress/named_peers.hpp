// The configured peers of a node. The node may wait for them when it starts and before it stops.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <vector>

namespace phoenix::replication {

/// A configured address at which another node is expected.
struct named_peer {
    /// The node that last answered there; 0 if none has.
    node_id node = 0;
    bool is_linked = false;
};

using named_peers = std::vector<named_peer>;

} // namespace phoenix::replication
