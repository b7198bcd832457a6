#include "cluster_run.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

/// Longer than any recovery: nodes need up to 2 s to redial, 6 s to notice silence, 10 s to notice a stalled transfer.
constexpr net::nanoseconds healing_max = 45s;
constexpr net::nanoseconds quiet_time = 8s;
constexpr net::nanoseconds step = 100ms;

std::string write_under_faults(cluster& nodes, const cluster_course& course) {
    while (nodes.world().elapsed() < course.faulty) {
        if (course.disturb) {
            course.disturb(nodes);
        } else {
            nodes.world().run_for(std::min(step, course.faulty - nodes.world().elapsed()));
        }
        if (const std::string wrong = nodes.judge_knowledge(false); !wrong.empty()) {
            return wrong;
        }
        if (!nodes.blamed().empty()) {
            return nodes.blamed();
        }
    }
    if (course.finish) {
        course.finish(nodes);
    }
    return nodes.blamed();
}

/// Checks that the nodes know of each other's batches, and that they stop sending batches.
std::string fall_silent(cluster& nodes) {
    nodes.world().run_for(quiet_time);
    const std::uint64_t sent = nodes.batches_sent();
    if (const std::string wrong = nodes.judge_knowledge(true); !wrong.empty()) {
        return wrong + ", " + std::to_string(quiet_time / 1s) + " s after all states were equal";
    }
    nodes.world().run_for(quiet_time);
    if (nodes.batches_sent() != sent) {
        return "all states are equal, but nodes still send batches";
    }
    return nodes.judge();
}

std::string heal(cluster& nodes, const cluster_course& course, net::nanoseconds& healing) {
    const net::nanoseconds calm_since = nodes.world().elapsed();
    nodes.blame(nodes.repeat(healing_max, [&] {
        if (course.attend) {
            course.attend(nodes);
        }
        nodes.world().run_for(step);
        return nodes.judge();
    }));
    healing = nodes.world().elapsed() - calm_since;
    if (!nodes.blamed().empty()) {
        return nodes.blamed();
    }
    nodes.world().note("all nodes hold the same content");
    return fall_silent(nodes);
}

} // namespace

net::sim::plan draw_orderly_plan(std::uint64_t seed) {
    net::sim::plan drawn = net::sim::plan::drawn_from(seed, 1min);
    net::sim::fault_plan& faults = drawn.faults;
    faults.kills = {};
    faults.power_losses = {};
    // A node needs 5 s to notice a silenced connection. A stopping node could then not hand over its data in time.
    faults.silences = {};
    // Turns off the random faults of loop::buggify(), which could break connections again and again during a transfer.
    faults.buggify_sites = 0;
    for (net::sim::fault_rate* const each : {&faults.partitions, &faults.cuts, &faults.one_way_cuts,
                                             &faults.clogs, &faults.pauses, &faults.slow_readers}) {
        each->longest = std::min<net::nanoseconds>(each->longest, 500ms);
    }
    return drawn;
}

net::sim::outcome run_cluster(const net::sim::run_options& options, const net::sim::plan& plan,
                              cluster_shape shape, const cluster_course& course) {
    shape.journal = options.journal;
    // Members that announce no address link only as they dial, and through relays. Without these, batches must be forwarded.
    const std::uint64_t routes = net::sim::random_source(options.seed, "routes").below(3);
    if (routes > 0) {
        shape.session.splices_max = routes == 1 ? shape.session.splices_max : 0;
        shape.adjust = [adjust = std::move(shape.adjust)](replication::node_options& each) {
            each.address = "";
            each.life.starts_leniently = true; // a founding needs links between all nodes
            if (adjust) {
                adjust(each);
            }
        };
    }
    const std::string about =
        shape.describe() + std::array{"", "; no other direct links", "; no other links"}.at(routes);
    cluster nodes(options.seed, plan, std::move(shape));
    nodes.world().note(about);

    net::nanoseconds healing{0};
    std::string wrong = write_under_faults(nodes, course);
    if (wrong.empty()) {
        nodes.stop_writing();
        nodes.expect_no_loss();
        nodes.world().calm();
        wrong = heal(nodes, course, healing);
    }
    if (wrong.empty() && course.judge) {
        wrong = course.judge(nodes);
    }
    net::sim::outcome found = net::sim::conclude(nodes.world(), std::move(wrong));
    if (!found.failure.empty() && nodes.world().keeps_journal()) {
        nodes.world().note(nodes.describe_nodes());
    }
    found.about = about;
    found.operations = nodes.writes();
    found.healing = healing;
    return found;
}

} // namespace phoenix::simulation
