// Three nodes with 100 writes per second each, for a simulated minute, to measure the speed of the simulation.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <utility>

namespace phoenix::simulation {

net::sim::outcome run_steady(const net::sim::run_options& options) {
    constexpr net::nanoseconds faulty = std::chrono::minutes(1);
    cluster_shape shape;
    shape.nodes = 3;
    shape.dials = {{}, {0}, {0, 1}};
    shape.write_every = std::chrono::milliseconds(10);
    shape.keys = 100;
    return run_cluster(options, options.adjusted(net::sim::plan::drawn_from(options.seed, faulty)),
                       std::move(shape), {.faulty = faulty});
}

} // namespace phoenix::simulation
