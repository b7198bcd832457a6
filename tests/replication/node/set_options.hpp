// Gives a node the options of one of its parts: the inverses of the functions in part_options.hpp.
#pragma once

#include "base/part_options.hpp"

namespace phoenix::replication::testing {

inline void set_options(node_options& options, const session_options& part) {
    options.links = static_cast<const link_options&>(part);
    options.clients = static_cast<const serving_options&>(part);
    options.tuning.session = static_cast<const session_tuning&>(part);
}

inline void set_options(node_options& options, const delta_options& part) {
    options.slow_peers = static_cast<const slow_peer_options&>(part);
    options.tuning.delta = static_cast<const delta_tuning&>(part);
}

inline void set_options(node_options& options, const repair_options& part) {
    options.repair = static_cast<const anti_entropy_options&>(part);
    options.tuning.repair = static_cast<const repair_tuning&>(part);
}

inline void set_options(node_options& options, const durability_options& part) {
    options.tuning.durability = static_cast<const durability_tuning&>(part);
    options.snapshot_compression = part.snapshot_compression;
}

inline void set_options(node_options& options, const replication::raft::service_options& part) {
    options.raft = static_cast<const replication::raft::hosting_options&>(part);
    options.elections = static_cast<const replication::raft::election_options&>(part.group);
    options.tuning.raft = static_cast<const replication::raft::service_tuning&>(part);
    options.tuning.raft_group = static_cast<const replication::raft::group_tuning&>(part.group);
    options.snapshot_compression = part.snapshot_compression;
}

} // namespace phoenix::replication::testing
