#include <phoenix/replication/testing.hpp>

#include <phoenix/replication/node.hpp>

#include "node/node_impl.hpp"

namespace phoenix::replication::testing {

void cut(node& local, node_id peer) {
    detail::node_access::impl(local).sessions().cut(peer);
}

void heal(node& local, node_id peer) {
    detail::node_access::impl(local).sessions().heal(peer);
}

} // namespace phoenix::replication::testing
