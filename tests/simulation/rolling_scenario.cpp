// All nodes are restarted, one after the other, while clients write. Each node must begin to serve clients within a
// time limit, and must then have everything that was written before it started. At the end, no write may be missing.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <string>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds rolling_busy_time = 10s;
constexpr net::nanoseconds stopping_max = 9s;
constexpr net::nanoseconds rolling_opening_max = 15s;

class operator_of_nodes {
public:
    explicit operator_of_nodes(net::sim::random_source& random) noexcept : random_(random) {}

    void restart_next(cluster& nodes) {
        net::sim::world& all = nodes.world();
        if (!all.run_until([&] { return nodes.are_all_open(); }, rolling_opening_max)) {
            nodes.blame("not all nodes are open " + std::to_string(rolling_opening_max / 1s) +
                        " s after the last start");
            return;
        }
        all.run_for(std::chrono::milliseconds(random_.below(200)));
        net::sim::node& its = nodes.at(next_);
        nodes.write_burst(next_, random_.below(50));
        nodes.stop(next_);
        if (!all.run_until([&] { return !its.is_up(); }, stopping_max)) {
            nodes.blame("node " + std::to_string(next_ + 1) + " has not stopped after " +
                        std::to_string(stopping_max / 1s) + " s");
        }
        all.run_for(std::chrono::milliseconds(random_.below(500)));
        all.start(its);
        next_ = (next_ + 1) % nodes.size();
    }

private:
    net::sim::random_source& random_;
    std::size_t next_ = 0;
};

} // namespace

net::sim::outcome run_rolling(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "restarts");
    operator_of_nodes its(random);
    cluster_course course{.faulty = rolling_busy_time};
    course.disturb = [&its](cluster& nodes) {
        its.restart_next(nodes);
    };
    return run_cluster(options, options.adjusted(draw_orderly_plan(options.seed)),
                       cluster_shape::orderly_from(random), course);
}

} // namespace phoenix::simulation
