// Random nodes stop right after a burst of writes. At least one other node keeps serving. All writes must survive.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <utility>

namespace phoenix::simulation {

namespace {

constexpr net::nanoseconds stop_busy_time = std::chrono::seconds(10);

[[nodiscard]] bool is_another_open(const cluster& nodes, std::size_t besides) {
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        if (index != besides && nodes.is_open(index)) {
            return true;
        }
    }
    return false;
}

} // namespace

net::sim::outcome run_stop(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "stops");
    cluster_course course{.faulty = stop_busy_time};
    course.disturb = [&random](cluster& nodes) {
        const std::size_t who = random.below(nodes.size());
        if (!nodes.at(who).is_up()) {
            nodes.world().start(nodes.at(who));
        } else if (is_another_open(nodes, who)) {
            nodes.write_burst(who, random.below(200));
            nodes.stop(who);
        }
        nodes.world().run_for(std::chrono::milliseconds(random.between(1, 1'000)));
    };
    course.finish = &cluster::start_all;
    return run_cluster(options, options.adjusted(draw_orderly_plan(options.seed)),
                       cluster_shape::orderly_from(random), course);
}

} // namespace phoenix::simulation
