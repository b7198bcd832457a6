// Delta synchronization under all kinds of faults.
#include "cluster_run.hpp"
#include "scenarios.hpp"

namespace phoenix::simulation {

net::sim::outcome run_delta(const net::sim::run_options& options) {
    constexpr net::nanoseconds faulty = std::chrono::seconds(5);
    net::sim::random_source random(options.seed, "cluster");
    return run_cluster(options, options.adjusted(net::sim::plan::drawn_from(options.seed, faulty)),
                       cluster_shape::drawn_from(random), {.faulty = faulty});
}

} // namespace phoenix::simulation
