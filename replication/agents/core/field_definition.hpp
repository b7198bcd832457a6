// Everything that a node knows about one field of one kind of agent. schema::add() creates it.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/replication/agents/core/cell_type.hpp>
#include <phoenix/replication/agents/policy.hpp>

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::replication::agents::detail {

class field_slot;
struct field_context;

/// A value in the form of crdt::write_value().
using encoded_value = std::string;

/// The type and the strategy of a field, in terms of bytes.
struct value_rules {
    std::uint64_t type = 0;
    conflict_strategy kind = conflict_strategy::last_writer;
    /// True if the type is crdt::conflict::value.
    bool has_semantics = false;
    /// Used for all kinds but `last_writer`, `first_writer` and `manual`.
    crdt::conflict::strategy<encoded_value> strategy;
    /// The default value of the type.
    encoded_value initial;
    /// Returns a value as readable text.
    std::function<std::string(const encoded_value&)> show;

    [[nodiscard]] bool needs_ancestor() const noexcept { return static_cast<bool>(strategy.decide); }
};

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
