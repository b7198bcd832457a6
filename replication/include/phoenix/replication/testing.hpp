// Fault injection, for tests of programs that use a node.
//
//   testing::cut(node, node_id(2));
//   hits.update([](auto counter) { counter.increment(); });      // reaches node 2 only through other nodes
//   testing::heal(node, node_id(2));
//
// Use these functions on the loop's thread. net/sim/world.hpp can also delay, reset and silence connections.
#pragma once

#include <phoenix/crdt/replica.hpp>

namespace phoenix::replication {
class node;
}

namespace phoenix::replication::testing {

/// Simulates a broken link: `local` ends its direct connections to `peer`, and refuses new ones until heal(). The two
/// then use a relay, if they have a common neighbour. For a partition, cut all links between its sides.
void cut(node& local, node_id peer);

/// Undoes cut().
void heal(node& local, node_id peer);

} // namespace phoenix::replication::testing
