// The methods with which an admin client inspects a node's copies of placed shards.
#pragma once

#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/detail/generated/rpc.hpp>
#include <phoenix/replication/error.hpp>

#include "transport/rpc_protocol.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace phoenix::replication::shard_inspection {

/// The name of a keyspace, and the number of one of its shards.
using position = std::pair<std::string, std::uint32_t>;

/// Selects the first loaded replica at or after a position. Returns its position; the name is empty if there is none.
inline constexpr wire_method select_method{"phoenix.keyspace.select", 1, rpc_callers::admin_clients};
/// Passes a frame to the selected copy, and returns the answer: a digest, or the reply to a call of repair_server.hpp.
inline constexpr wire_method ask_method{"phoenix.keyspace.inspect", 1, rpc_callers::admin_clients};

/// An upper bound for the difference between the payload sizes of a reply and of the frame that it encloses.
inline constexpr std::uint32_t overhead_bytes = codec::rpc_reply::overhead_bytes + 64;

[[nodiscard]] inline codec::rpc_value enclose(const codec::frame& frame) {
    return {{frame.bytes().begin(), frame.bytes().end()}};
}

/// Throws std::system_error unless the body is exactly one frame.
[[nodiscard]] inline codec::frame enclosed_frame(const codec::rpc_value& body, const codec::limits& bounds) {
    codec::frame_reader reader(bounds);
    std::span<const std::byte> rest = body.value;
    const std::optional<codec::received_frame> found = reader.next(rest);
    if (!found || !rest.empty()) {
        throw_error(errc::protocol_violation, "inspecting a shard: expected exactly one frame");
    }
    return found->share();
}

} // namespace phoenix::replication::shard_inspection
