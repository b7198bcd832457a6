// A simulated machine whose node has one keyspace, with counters and registers.
#pragma once

#include <phoenix/crdt/lww_register.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/node.hpp>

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

struct placed_machine {
    /// The machine dials all of the first `founders` nodes, and all nodes with a lower id.
    placed_machine(node_id id, std::uint64_t initial_members);

    /// Adds the machine to a world, which must be destroyed first. Ids must follow the order of the calls.
    void start_in(net::sim::world& world, const net::loop_options& loop = net::sim::node::silent());

    replication::type_registry types;
    replication::node_options options;
    replication::keyspace_options layout{.name = "placed"};
    /// Called before a node runs, with a scope whose tasks end before that node. May be empty.
    std::function<void(net::scope&)> on_start;
    /// Called when a process ends, while its copies still exist. May be empty.
    std::function<void()> on_end;

    net::sim::node* node = nullptr;
    /// Null while no process runs.
    replication::node* running = nullptr;
    /// Valid while a process runs.
    std::optional<placed_service> placed;
};

} // namespace phoenix::simulation
