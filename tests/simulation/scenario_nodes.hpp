// The nodes of the scenarios. A scenario that has state for each machine derives from test_node.
#pragma once

#include "../support/test_cluster.hpp"

#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

using replication::testing::ensure_directory;
using replication::testing::test_cluster;
using replication::testing::test_node;

/// Like test_cluster::options(), for a named cluster whose frames are not authenticated.
[[nodiscard]] inline replication::node_options scenario_options(std::string cluster_name, node_id id,
                                                                std::vector<std::string> peers = {}) {
    replication::node_options options = test_cluster::options(id, std::move(peers));
    options.cluster = std::move(cluster_name);
    options.security.frames = replication::frame_authentication::off;
    return options;
}

} // namespace phoenix::simulation
