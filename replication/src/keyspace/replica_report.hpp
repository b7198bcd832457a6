// The status of one shard on one node. These functions only read the shard_replica, which must belong to `space`.
#pragma once

#include <phoenix/replication/status.hpp>

#include "keyspace/shard_replica.hpp"

namespace phoenix::replication::detail {

/// Leaves shard_status::holders empty.
[[nodiscard]] shard_status status_of(const keyspace_state& space, const shard_replica& own);

/// Adds the shard to the figures of its keyspace.
void add_shard_status(const keyspace_state& space, const shard_replica& own, keyspace_status& sum);

/// Adds the shard to the rows, objects and shards in the status of its node.
void add_shard_convergence(const keyspace_state& space, const shard_replica& own, convergence_status& sum);

} // namespace phoenix::replication::detail
