// Long and slow links, with pauses and restarts. Beyond equality, this checks the copies of each batch and the time that
// the cluster needs to recover.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <fmt/format.h>

#include <numeric>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr double batch_copies_max = 1.3;

net::sim::plan draw_wide_plan(net::sim::random_source& random) {
    net::sim::plan plan;
    plan.latency = std::chrono::microseconds(random.below(4) == 0 ? 100 : random.between(1'000, 140'000));
    plan.jitter = plan.latency / 14;
    plan.bytes_per_second = random.below(3) == 0 ? 0 : random.between(30'000, 300'000);
    return plan;
}

cluster_shape draw_wide_shape(net::sim::random_source& random) {
    cluster_shape shape = cluster_shape::drawn_from(random);
    shape.delta = {{}, {.acks = {.links_per_turn = shape.delta.acks.links_per_turn}}};
    shape.session.compression = replication::link_compression::none;
    if (random.below(2) == 0) {
        // A full mesh offers the most sources.
        for (std::size_t index = 0; index < shape.nodes; ++index) {
            shape.dials[index].resize(index);
            std::iota(shape.dials[index].begin(), shape.dials[index].end(), std::size_t{0});
        }
    }
    shape.write_every = std::chrono::milliseconds(random.between(5, 60));
    shape.keys = random.between(1, 3);
    shape.value_bytes = random.below(2) == 0 ? 20 : random.between(1'000, 6'000);
    return shape;
}

void pause_or_restart(cluster& nodes, net::sim::random_source& random) {
    const std::size_t chosen = random.below(nodes.size());
    const std::chrono::milliseconds length(random.between(100, 2'000));
    net::sim::world& world = nodes.world();
    if (random.below(4) == 0) {
        world.kill(nodes.at(chosen));
    } else {
        world.pause(nodes.at(chosen), length);
    }
    world.run_for(length);
    world.start(nodes.at(chosen));
    world.run_for(std::chrono::milliseconds(random.between(500, 3'000)));
}

std::string judge_batch_copies(const cluster& nodes) {
    double joined = 0;
    double redundant = 0;
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        const replication::delta_counters counted =
            nodes.peer(index)->status(replication::status_scope::brief).delta;
        joined += static_cast<double>(counted.batches_joined);
        redundant += static_cast<double>(counted.batches_redundant);
    }
    const double copies = (joined + redundant) / joined;
    return copies <= batch_copies_max
               ? ""
               : fmt::format("expected at most {} copies of a batch, found {:.2f}", batch_copies_max, copies);
}

} // namespace

net::sim::outcome run_networks(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "networks");
    const net::sim::plan plan = draw_wide_plan(random);
    cluster_shape shape = draw_wide_shape(random);
    // A restarted node is linked within 2 s and a handshake. Then each hop may need a subscription, and a transfer of
    // all keys, each of which has a string and up to ten fields.
    const std::uint64_t state_bytes = shape.keys * 11 * shape.value_bytes;
    const std::chrono::milliseconds transfer(
        plan.bytes_per_second == 0 ? 0 : 1'000 * state_bytes / plan.bytes_per_second);
    const net::nanoseconds recovery_max =
        4s + 10 * plan.latency + static_cast<int>(shape.nodes) * (4 * plan.latency + transfer);

    cluster_course course{.faulty = 10s, .judge = &judge_batch_copies};
    if (!options.without_faults) {
        course.disturb = [&](cluster& nodes) {
            pause_or_restart(nodes, random);
        };
    }
    net::sim::outcome found = run_cluster(options, plan, std::move(shape), course);
    found.about +=
        fmt::format(", a round trip of {} ms, {} B/s", 2 * plan.latency / 1ms, plan.bytes_per_second);
    if (found.failure.empty() && found.healing > recovery_max) {
        found.failure = fmt::format("expected equal states within {} ms, found them after {} ms",
                                    recovery_max / 1ms, found.healing / 1ms);
    }
    return found;
}

} // namespace phoenix::simulation
