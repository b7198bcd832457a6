// Nodes keep their objects on disk. Processes are killed, machines lose power, and disks fail in all ways. Most runs
// end with a power failure on all machines at once, or with an orderly restart of one node after the other. A write
// must not be lost once it has been reported as durable.
//
// In a quarter of the runs, one disk also damages data, and its files are deleted, cut or zeroed. The other nodes must
// then replace the damaged data.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds durable_faulty_time = 10s;

void end_all(cluster& nodes) {
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        nodes.world().lose_power(nodes.at(index));
    }
    nodes.world().run_for(100ms);
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        nodes.world().start(nodes.at(index));
    }
}

/// A rolling restart with orderly shutdowns.
void restart_in_turn(cluster& nodes) {
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        nodes.stop(index);
        nodes.start_all();
        nodes.world().run_for(500ms);
    }
}

} // namespace

net::sim::outcome run_durable(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "durable");
    cluster_shape shape = cluster_shape::drawn_from(random);
    shape.has_damaged_disk = options.seed % 4 == 0;
    shape.nodes = random.between(shape.has_damaged_disk ? 2 : 1, 4);
    shape.dials.assign(shape.nodes, {});
    for (std::size_t at = 0; at < shape.nodes; ++at) {
        for (std::size_t other = 0; other < shape.nodes; ++other) {
            if (other + 1 == at || (other != at && shape.has_damaged_disk)) {
                shape.dials[at].push_back(other);
            }
        }
    }
    // Clients write less often than in other scenarios, since the disks could not keep up otherwise.
    shape.write_every = std::chrono::milliseconds(random.between(10, 100));
    shape.value_bytes = random.between(1, 500);
    replication::durability_options& disk = shape.durability.emplace();
    disk.journal.segment_bytes = 4096 * random.between(1, 16);
    disk.journal.first_segment_bytes = 8192;
    disk.journal.backlog_bytes_max = 256UL * 1024;
    disk.snapshot_after_bytes = 4096 * random.between(1, 32);
    // The values compress well, so disks fill up mainly in the runs without compression.
    disk.snapshot_compression = options.seed % 2 == 0 ? codec::compression::none : codec::compression::zlib;

    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, durable_faulty_time);
    plan.restart_after = 500ms;
    // Keep pauses short, since machines that are suspended most of the time write nothing.
    plan.faults.pauses.longest = std::min<net::nanoseconds>(plan.faults.pauses.longest, 200ms);
    plan.disk.corrupt_rate = 0;
    plan.disk.misdirect_rate = 0;
    cluster_course course{.faulty = durable_faulty_time};
    switch (random.below(4)) {
    case 0:
    case 1:
        course.finish = end_all;
        break;
    case 2:
        course.finish = restart_in_turn;
        break;
    default:
        break;
    }
    if (plan.disk.capacity_bytes > 0) {
        // Room for some segments and two snapshots.
        plan.disk.capacity_bytes += 8 * disk.journal.segment_bytes + 2 * disk.snapshot_after_bytes;
    }
    bool is_damaging = false;
    if (shape.has_damaged_disk && !options.without_faults) {
        course.disturb = [&](cluster& nodes) {
            if (!std::exchange(is_damaging, true)) {
                net::sim::disk_plan damaging = plan.disk;
                damaging.corrupt_rate = 3'000;
                nodes.world().change_disk(nodes.at(0), damaging);
            }
            if (random.below(30) == 0) {
                nodes.world().stop(nodes.at(0));
                nodes.world().damage_any_file(nodes.at(0));
                nodes.world().start(nodes.at(0));
            }
            nodes.world().run_for(100ms);
        };
        // The file `length` lags behind the journal, so damage can drop the last records without a trace, and with them
        // a closing. The members then refuse that directory, and the operator gives it up.
        course.attend = [](cluster& nodes) {
            const replication::node* const damaged = nodes.peer(0);
            if (damaged != nullptr && damaged->admin().loading_obstacle().contains("closing")) {
                nodes.abandon(0);
            }
        };
    }
    course.judge = [&](const cluster& nodes) {
        return std::string(nodes.commits() > 0 ? "" : "no write was durable, so the run proves nothing");
    };
    return run_cluster(options, options.adjusted(plan), std::move(shape), course);
}

} // namespace phoenix::simulation
