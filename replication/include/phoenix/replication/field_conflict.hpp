// A conflict that the strategy of a field could not resolve, so that a person or a program must decide.
//
//   for (const field_conflict& each : co_await tiers.conflicts()) {
//       co_await or_throw(tiers.resolve(each, 0));      // keeps each.writes[0]
//   }
#pragma once

#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/replica.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::agents {

/// The RPC method with which admin clients list and resolve conflicts.
inline constexpr std::string_view conflicts_method = "phoenix.conflicts";

struct field_conflict {
    struct write {
        node_id node = 0;
        crdt::timestamp time;
        /// The value as readable text. A function `to_string(value)` in the value's namespace supplies it, if there is
        /// one.
        std::string value;
    };

    /// The kind of the agent and the name of the field, such as "worker.owner".
    std::string field;
    std::string agent;
    /// Identifies this set of writes, on all nodes. A decision is refused if the set has changed since.
    std::uint64_t ticket = 0;
    /// The reason why the field's strategy found no value.
    std::string reason;
    /// The concurrent writes, in the same order on all nodes.
    std::vector<write> writes;
};

/// A field that another member declares differently.
struct dispute {
    std::string field;
    /// The member that disagrees with this node.
    node_id node = 0;
    /// A text that names the field, both nodes, both declarations and the remedy.
    std::string reason;
};

} // namespace phoenix::replication::agents
