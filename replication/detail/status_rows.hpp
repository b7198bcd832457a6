// Parts of the status of a node.
#pragma once

#include <phoenix/replication/cluster/failure_detector.hpp>
#include <phoenix/replication/node_status.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>
#include <phoenix/replication/transport/mesh.hpp>
#include <phoenix/replication/transport/protocol_host.hpp>

#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// Selects between node::status() and node::brief_status().
enum class status_scope : std::uint8_t { full, brief };

/// Returns a row for each link, sorted by peer.
[[nodiscard]] std::vector<link_status> link_rows(net::monotonic_time now, const replicator& delta,
                                                 const protocol_host& protocols, const mesh& sessions);

/// Fills in `status.peers` and `status.peer_counts`. Precondition: `status.links` is filled in.
void add_peer_rows(node_status& status, status_scope scope, net::monotonic_time now, const replicator& delta,
                   const mesh& sessions, const failure_detector& detector);

/// Returns the addresses at which a peer is expected but not linked, with the reasons; empty if there are none.
[[nodiscard]] std::string describe_missing(const std::vector<target_status>& targets);

} // namespace phoenix::replication::detail
