// Everything that a node knows about one field of one kind of agent. schema::add() creates it.
#pragma once

#include <phoenix/replication/agents/core/cell_type.hpp>
#include <phoenix/replication/agents/core/value_register.hpp>
#include <phoenix/replication/agents/policy.hpp>

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::replication::agents::detail {

class field_slot;
struct field_context;

struct field_definition {
    /// The kind of the agent and the name of the member, such as "worker.settings".
    std::string name;
    /// The position among all fields of the schema.
    std::size_t index = 0;
    policy declared;
    /// The name of the field's C++ type (reflection.hpp).
    std::string type;
    /// The type of the field's cells, and its entry in the node's type registry.
    std::unique_ptr<const cell_type> cells;
    const object_type* stored = nullptr;
    /// Only for a plain value.
    value_rules values;
    std::unique_ptr<field_slot> (*make_slot)(field_context&, const field_definition&,
                                             std::string_view agent) = nullptr;
};

} // namespace phoenix::replication::agents::detail
