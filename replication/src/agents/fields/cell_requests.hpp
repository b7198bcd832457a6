// The replica's side of the requests that fields make in their keyspaces. field_cell.hpp is the caller's side.
//
// A write that was computed from a state names that state, and is refused if the cell has another one. A delta of a CRDT
// is computed under the identity of the replica's copy, so this condition also keeps a dot from being used twice. The
// replica remembers nothing between requests, and never waits for a caller.
#pragma once

#include <phoenix/replication/keyspace.hpp>

#include "agents/fields/cell_messages.hpp"
#include "agents/fields/field_context.hpp"

namespace phoenix::replication::agents::detail {

/// Defines the operations for all keyspaces of the node, and sets field_context::requests.
void define_cell_requests(keyspace& space, field_context& context);

/// Examines as many objects as one turn of the loop allows.
[[nodiscard]] cell_page scan_cells(const schema& declared, const object_store& store,
                                   const cell_scan& wanted);

/// Makes the store's later timestamps exceed `stamp`, unless that lies too far ahead.
void observe_stamp(object_store& store, const crdt::timestamp& stamp);

} // namespace phoenix::replication::agents::detail
