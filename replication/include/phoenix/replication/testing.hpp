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

/// Simulates a partition: `local` ends its link to `peer`, and refuses new ones until heal().
void cut(node& local, node_id peer);

/// Undoes cut().
void heal(node& local, node_id peer);

} // namespace phoenix::replication::testing
