// The result of node::request_full_sync().
//
//   const full_sync_result result = co_await node.request_full_sync(2);
//   if (!result) {
//       std::cerr << to_string(result) << '\n';
//   }
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/shard/delta/delta_status.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

enum class full_sync_outcome : std::uint8_t {
    done,        ///< this node has joined all objects of the peer
    not_linked,  ///< there is no direct link to the peer
    busy,        ///< this node is already receiving a transfer, from any peer
    not_ready,   ///< the peer is loading or stopping, or has not sent its first report
    stale,       ///< one of the two nodes lacks removals that another node has forgotten
    incomplete,  ///< the peer has skipped data, or has objects that this node does not accept
    link_lost,   ///< the link ended during the transfer, perhaps because one of the nodes has stopped
    interrupted, ///< the transfer made no progress for delta_options::stall_max, or was invalid
};

struct [[nodiscard]] full_sync_result {
    full_sync_outcome outcome = full_sync_outcome::done;
    node_id peer = 0;
    /// The objects that have arrived. They stay joined whatever the outcome is.
    transfer_status transfer = {};

    explicit operator bool() const noexcept { return outcome == full_sync_outcome::done; }
};

/// Returns one line that describes the result. For a failure, it gives the reason and advice.
[[nodiscard]] std::string to_string(const full_sync_result& result);

} // namespace phoenix::replication
