// The two methods with which members, clients and admin clients compare objects. repair_server.hpp serves them.
#pragma once

#include "transport/rpc_protocol.hpp"

namespace phoenix::replication {

inline constexpr rpc_callers repair_callers =
    rpc_callers::members | rpc_callers::clients | rpc_callers::admin_clients;

// A link has one call of each method at a time, so a slow peer delays only itself, and needs little memory.

/// One step of a descent: takes a codec::merkle_request, and returns a codec::merkle_reply.
inline constexpr wire_method merkle_method{"phoenix.merkle", 1, repair_callers};
/// Takes a codec::object_request, and returns codec::object_copies.
inline constexpr wire_method objects_method{"phoenix.objects", 1, repair_callers};

} // namespace phoenix::replication
