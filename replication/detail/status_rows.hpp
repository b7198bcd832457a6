// Parts of the status of a node.
#pragma once

#include <phoenix/replication/delta/delta_machine.hpp>
#include <phoenix/replication/detail/protocol_host.hpp>
#include <phoenix/replication/node_status.hpp>
#include <phoenix/replication/session/mesh.hpp>

#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// Returns a row for each link, sorted by peer.
[[nodiscard]] std::vector<link_status> link_rows(const delta_machine& delta, const protocol_host& protocols);

/// Returns a row for each known node except this one, sorted by id.
[[nodiscard]] std::vector<peer_status> peer_rows(const delta_machine& delta, const mesh& sessions);

/// Returns the addresses at which a peer is expected but not linked, with the reasons; empty if there are none.
[[nodiscard]] std::string describe_missing(const std::vector<target_status>& targets);

} // namespace phoenix::replication::detail
