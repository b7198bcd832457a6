// A simulated machine whose node has one keyspace, with counters and registers.
#pragma once

#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/replication/node.hpp>

#include "scenario_nodes.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace phoenix::simulation {

using placed_text = crdt::lww_register<std::string>;

struct placed_service {
    placed_service(replication::node& node, const replication::keyspace_options& layout);

    replication::keyspace& space;
    replication::keyspace_operation<crdt::pn_counter, std::int64_t> increment;
    replication::keyspace_operation<placed_text, std::string> set;
};

/// Machines must be added to their cluster in the order of their ids.
struct placed_machine : test_node {
    /// The machine dials all of the first `initial_members` nodes, and all nodes with a lower id.
    placed_machine(node_id id, std::uint64_t initial_members);

    replication::keyspace_options layout{.name = "placed"};
    /// Called before a node runs, with a scope whose tasks end before that node. May be empty.
    std::function<void(net::scope&)> spawn_clients;
    /// Valid while a process runs.
    std::optional<placed_service> placed;
};

} // namespace phoenix::simulation
