// Derives a peer's backlog, and the reason for it, from the state of the replicator and the sessions.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/cluster_lag.hpp>
#include <phoenix/replication/lag_status.hpp>
#include <phoenix/replication/shard/delta/replicator.hpp>
#include <phoenix/replication/shard/repair/convergence.hpp>
#include <phoenix/replication/transport/mesh.hpp>

#include <cstddef>

namespace phoenix::replication::detail {

/// Takes time in proportion to the number of origins, but not to the size of the backlog.
[[nodiscard]] lag_status lag_of_link(net::monotonic_time now, const replicator& delta,
                                     const replicator::link_state& link, const session& connection);

/// Precondition: there is no link to the peer.
[[nodiscard]] lag_status lag_of_unlinked(net::monotonic_time now, const replicator& delta,
                                         const known_peer& peer, const mesh& sessions);

/// `unbatched` is the number of local changes that are in no batch yet.
[[nodiscard]] cluster_lag lag_of_cluster(net::monotonic_time now, const replicator& delta,
                                         std::size_t unbatched, const convergence_status& compared);

} // namespace phoenix::replication::detail
