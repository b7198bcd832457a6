// Numbers of nodes and of their machines.
#pragma once

#include <cstdint>

namespace phoenix::net::sim {

/// The number of a node: 1 for the first that world::add_node() adds, 2 for the second, and so on.
using node_number = std::uint32_t;

} // namespace phoenix::net::sim
