// The calls by which guests come and go (docs/reference/wire.md). Their bodies are values in a codec::rpc_value.
#pragma once

#include "transport/rpc_protocol.hpp"

namespace phoenix::replication::detail {

// On the bulk lane, these calls would wait for the state transfers to other new guests.

/// The request is empty, and the reply is a crdt::replica_id. A member calls it to pass on an applicant's request.
inline constexpr wire_method lend_method{.name = "phoenix.guests.lend",
                                         .callers = rpc_callers::applicants | rpc_callers::members,
                                         .lane = codec::lane::control};

/// The request is the incarnation of the guest that calls, and the reply is empty.
inline constexpr wire_method return_method{.name = "phoenix.guests.return", .lane = codec::lane::control};

/// The request is a vector of guests' crdt::replica_id. The reply has those that the receiver has seen lately.
inline constexpr wire_method missing_method{.name = "phoenix.guests.missing", .lane = codec::lane::control};

} // namespace phoenix::replication::detail
