// The phases of a scenario: clients write during faults, and then the nodes must converge and stop sending batches.
#pragma once

#include <phoenix/net/sim/scenario.hpp>
#include <phoenix/net/time.hpp>

#include "cluster.hpp"
#include "scenario_nodes.hpp"

#include <functional>

namespace phoenix::simulation {

struct cluster_course {
    /// Duration of the first phase, in which clients write while faults occur.
    net::nanoseconds faulty{0};
    /// Called repeatedly during the first phase to inject extra events. Must let some simulated time pass.
    std::function<void(cluster&)> disturb = {};
    /// Called once, after the time `faulty` has passed. Writes and faults continue until this function returns.
    std::function<void(cluster&)> finish = {};
    /// Called repeatedly while the cluster recovers, to do what an operator must do.
    std::function<void(cluster&)> attend = {};
    /// Called after the cluster has recovered. Returns an error, or an empty string.
    std::function<std::string(const cluster&)> judge = {};
};

/// Draws a plan without crashes and with short faults, so that nodes can start and stop in time.
[[nodiscard]] net::sim::plan draw_orderly_plan(std::uint64_t seed);

[[nodiscard]] net::sim::outcome run_cluster(const net::sim::run_options& options, const net::sim::plan& plan,
                                            cluster_shape shape, const cluster_course& course);

} // namespace phoenix::simulation
