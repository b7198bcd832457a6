// The ordinary objects of the warehouse: one of each replicated type in each generation.
#pragma once

#include <phoenix/replication/node.hpp>

#include "step.hpp"

#include <string>

namespace warehouse {

/// Adds the types that have a name, a version or a durability of their own.
void add_named_types(phoenix::replication::type_registry& types);

phoenix::net::task<> write_objects(phoenix::replication::node& node, turn now);

/// Needs no other node.
[[nodiscard]] std::string list_objects(phoenix::replication::node& node, const std::string& generation);

} // namespace warehouse
