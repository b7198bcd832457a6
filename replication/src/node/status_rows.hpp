// Parts of the status of a node: its links, its peers, and how far they are behind.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>

#include "cluster/failure_detector.hpp"
#include "shard/replicator/replicator.hpp"
#include "transport/mesh.hpp"
#include "transport/protocol_host.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// Returns a row for each link, sorted by peer.
[[nodiscard]] std::vector<link_status> link_rows(net::monotonic_time now, const replicator& delta,
                                                 const protocol_host& protocols, const mesh& sessions);

/// Fills in `status.peers` and `status.peer_counts`. Precondition: `status.links` is filled in.
void add_peer_rows(node_status& status, status_scope scope, net::monotonic_time now, const replicator& delta,
                   const mesh& sessions, const failure_detector& detector);

/// Sets node_status::guests. Takes the rows of guests out of a brief status.
void add_guest_counts(node_status& status, status_scope scope, const member_list& members,
                      const mesh& sessions);

/// Returns the addresses at which a peer is expected but not linked, with the reasons; empty if there are none.
[[nodiscard]] std::string describe_missing(const std::vector<target_status>& targets);

/// Takes time in proportion to the number of origins, but not to the size of the backlog.
[[nodiscard]] lag_status lag_of_link(net::monotonic_time now, const replicator& delta,
                                     const replicator::link_state& link, const session& connection);

/// Precondition: there is no link to the peer.
[[nodiscard]] lag_status lag_of_unlinked(net::monotonic_time now, const replicator& delta,
                                         const known_peer& peer, const mesh& sessions);

/// `unbatched` is the number of local changes that are in no batch yet.
[[nodiscard]] cluster_lag lag_of_cluster(net::monotonic_time now, const replicator& delta,
                                         std::size_t unbatched, const convergence_status& compared);

/// Adds the lag in this node's copy of a keyspace's shard to that of the node.
void add_lag(const cluster_lag& copy, cluster_lag& all);

} // namespace phoenix::replication::detail
