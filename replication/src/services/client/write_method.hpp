// The method with which a client asks its member to change an object.
#pragma once

#include <phoenix/codec/detail/generated/client.hpp>

#include "transport/rpc_protocol.hpp"

namespace phoenix::replication {

/// Replies share the lane of `client_objects`, so that a result cannot overtake the entry that contains its write.
inline constexpr wire_method client_write_method{"phoenix.write", codec::client_write::in_flight_max,
                                                 rpc_callers::clients, codec::lane::bulk};

} // namespace phoenix::replication
