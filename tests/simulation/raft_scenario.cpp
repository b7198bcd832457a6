// A Raft group of 3, 5 or 7 nodes serves clients on every node. Meanwhile, networks, disks, processes and clocks fail,
// the membership changes, and the leadership is transferred. In some runs, the links are long or slow.
//
// The scenarios `raft` and `kv` differ in their state machines and clients.
#include "kv_clients.hpp"
#include "raft_clients.hpp"
#include "raft_cluster.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <string>

namespace phoenix::simulation {

using namespace std::chrono_literals;

namespace {

constexpr net::nanoseconds raft_faulty_time = 10s;

/// The kind of events that a run has in addition to the random faults. A run has only one theme, because a group might
/// not survive if one member loses its data while another is being removed.
enum class theme : std::uint8_t { plain, changing_members, lost_disks, damaged_files, orderly_stops };

constexpr std::array theme_texts{"", ", changing members", ", losing disks", ", damaging files",
                                 ", orderly stops"};

[[nodiscard]] raft_shape draw_raft_shape(net::sim::random_source& random) {
    raft_shape shape;
    shape.nodes = 3 + 2 * random.below(3);
    shape.filler_bytes = random.below(8) == 0 ? 4000 : 0;
    replication::raft::service_options& options = shape.service;
    options.directory = random.below(8) != 0 ? "/" : "";
    options.log.journal.segment_bytes = 4096 * random.between(1, 16);
    options.log.checkpoint_after_bytes = random.between(2'000, 100'000);
    options.snapshot_after_entries = random.between(10, 500);
    options.group.trailing_entries = random.between(0, 200);
    options.group.uses_leases = random.below(2) == 0;
    if (random.below(3) == 0) {
        options.group.append_bytes_max = 1; // one entry per message
        options.group.in_flight_messages_max = random.between(2, 16);
    }
    if (random.below(3) == 0) {
        shape.round_trip = std::chrono::milliseconds(random.between(40, 300));
        // With only a few entries in each round trip, a new member would need minutes to catch up.
        options.group.in_flight_messages_max =
            std::max<std::size_t>(options.group.in_flight_messages_max, 64);
    }
    if (random.below(3) == 0) {
        shape.bytes_per_second = random.between(250'000, 4'000'000);
    }
    return shape;
}

[[nodiscard]] net::sim::plan draw_plan(std::uint64_t seed, const raft_shape& shape) {
    net::sim::plan plan = net::sim::plan::drawn_from(seed, raft_faulty_time);
    plan.restart_after = 500ms;
    plan.bytes_per_second = shape.bytes_per_second;
    if (shape.round_trip > 0s) {
        plan.latency = shape.round_trip / 2;
        plan.faults.pauses = {.every = 3s, .shortest = 100ms, .longest = 1500ms};
    }
    // No algorithm survives silent damage on all disks at once. See theme::damaged_files.
    plan.disk.corrupt_rate = plan.disk.misdirect_rate = 0;
    plan.faults.down_max = static_cast<std::uint32_t>(shape.nodes);
    if (shape.service.directory.empty()) {
        // Without disks, each restart loses a member's data. See theme::lost_disks.
        plan.faults.kills = plan.faults.power_losses = {};
    }
    return plan;
}

/// Returns the time by which the last stall of a disk will be over, since world::calm() does not end it.
[[nodiscard]] net::nanoseconds disturb(raft_cluster& nodes, theme chosen, net::sim::random_source& random) {
    net::nanoseconds stalls_end{0};
    nodes.add_members(chosen != theme::changing_members);
    const net::nanoseconds end = nodes.world().elapsed() + raft_faulty_time;
    while (nodes.world().elapsed() < end && nodes.violation().empty()) {
        const std::uint64_t stalls = nodes.world().counted_on_disks().stalls;
        nodes.run_for(std::chrono::milliseconds(random.between(20, 300)));
        if (nodes.world().counted_on_disks().stalls != stalls) {
            stalls_end = nodes.world().elapsed() + net::sim::disk_plan().stall;
        }
        if (chosen == theme::changing_members) {
            nodes.disturb_members();
        } else if (chosen == theme::orderly_stops && random.below(4) == 0) {
            nodes.stop_one();
        } else if ((chosen == theme::lost_disks || chosen == theme::damaged_files) && random.below(4) == 0) {
            nodes.damage_disk(chosen == theme::lost_disks);
        }
        if (random.below(4) == 0) {
            nodes.start_all();
        }
    }
    return stalls_end;
}

/// Ends all faults, and checks that the group recovers. Returns an error, or an empty string.
[[nodiscard]] std::string recover(raft_cluster& nodes, const raft_shape& shape, net::nanoseconds round_trip,
                                  net::nanoseconds stalls_end) {
    nodes.world().calm();
    nodes.add_members(true);
    const raft_cluster::link_traffic traffic = nodes.received_bytes();
    while (!nodes.has_healed(traffic) && nodes.violation().empty()) {
        if (nodes.world().calm_for() > 20s) {
            return "some nodes are not linked 20 s after all faults had ended";
        }
        nodes.start_all();
        nodes.run_for(20ms);
    }
    // Bootstrapping needs answers from all nodes, which the faults may have prevented so far.
    if (!nodes.run_until([&] { return nodes.is_bootstrapped(); }, 10s)) {
        return "the group was not bootstrapped 10 s after all links worked again";
    }
    // The faults may have lengthened the timeouts, and new links have not measured their round trips yet. The answer of a
    // node that was paused can lengthen a timeout even now.
    net::nanoseconds timeout = 4 * round_trip;
    const auto is_decided = [&, began = std::max(nodes.world().elapsed(), stalls_end)] {
        timeout = std::max(timeout, nodes.election_timeout());
        return nodes.has_leader() || nodes.world().elapsed() - began > 3 * timeout;
    };
    if (!nodes.run_until(is_decided, 60s) || !nodes.has_leader()) {
        return "no leader within three election timeouts after all links worked again";
    }
    // A relayed link has twice the round trip, and one that has flapped may stay relayed for a minute.
    for (const net::nanoseconds end = nodes.world().elapsed() + 70s; nodes.has_relayed_links();
         nodes.run_for(100ms)) {
        if (nodes.world().elapsed() > end) {
            return "a link is still relayed more than a minute after all faults had ended";
        }
    }
    const net::nanoseconds usual = shape.service.group.election_timeout + 5 * round_trip;
    if (!nodes.run_until([&] { return nodes.election_timeout() <= usual; }, 5s)) {
        return "the election timeouts are still long 5 s after the election";
    }
    const std::uint64_t before = nodes.clients().operations();
    if (!nodes.run_until([&] { return nodes.clients().operations() >= before + 100; }, 60s)) {
        return "the clients make no progress";
    }
    nodes.clients().stop();
    nodes.run_for(100ms);
    if (!nodes.run_until([&] { return nodes.clients().obstacle().empty(); }, 60s)) {
        return std::string(nodes.clients().obstacle());
    }
    return nodes.run_until([&] { return nodes.is_settled(); }, 60s)
               ? ""
               : "the nodes did not reach the same state";
}

[[nodiscard]] net::sim::outcome run_group(const net::sim::run_options& options, const raft_shape& shape,
                                          group_clients& clients, net::sim::random_source& random) {
    const bool has_disks = !shape.service.directory.empty();
    const auto chosen =
        random.below(3) == 0 ? theme::changing_members : static_cast<theme>(random.below(has_disks ? 5 : 3));
    const net::sim::plan plan = options.adjusted(draw_plan(options.seed, shape));
    raft_cluster nodes(options.seed, plan, shape, clients, options.journal);
    nodes.run_until([&] { return nodes.is_complete(); }, 10s + 50 * shape.round_trip);
    const net::nanoseconds stalls_end = disturb(nodes, chosen, random);
    // Without long links in the shape, the plan still draws a latency of up to 20 ms.
    std::string wrong = recover(nodes, shape, 2 * plan.latency, stalls_end);
    if (!nodes.violation().empty()) {
        wrong = nodes.violation();
    } else if (const std::string seen = nodes.clients().judge(); !seen.empty()) {
        wrong = seen;
    } else if (!wrong.empty()) {
        wrong += ": " + nodes.describe();
    }
    net::sim::outcome found = net::sim::conclude(nodes.world(), std::move(wrong));
    found.about = std::to_string(shape.nodes) + " nodes" + (has_disks ? "" : " without disks") +
                  theme_texts.at(static_cast<std::size_t>(chosen));
    if (shape.round_trip > 0s) {
        found.about += ", a round trip of " + std::to_string(shape.round_trip / 1ms) + " ms";
    }
    found.operations = nodes.clients().operations();
    return found;
}

} // namespace

net::sim::outcome run_raft(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "raft scenario");
    const raft_shape shape = draw_raft_shape(random);
    raft_clients clients(shape.filler_bytes);
    return run_group(options, shape, clients, random);
}

net::sim::outcome run_kv(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "kv scenario");
    raft_shape shape = draw_raft_shape(random);
    shape.nodes = random.below(3) == 0 ? 5 : 3;
    // The renewals of the lock alone would saturate a group that commits only a few entries in each round trip.
    std::size_t& in_flight = shape.service.group.in_flight_messages_max;
    in_flight = std::max<std::size_t>(in_flight, 16);
    const net::sim::plan plan = options.adjusted(draw_plan(options.seed, shape));
    const auto lease = std::chrono::duration_cast<std::chrono::milliseconds>(400ms + 16 * plan.latency);
    kv_clients clients({.history_bytes = std::size_t{64} << random.below(10),
                        .filler_bytes = shape.filler_bytes,
                        .lease = lease,
                        .has_pauses = plan.faults.pauses.every > 0s});
    return run_group(options, shape, clients, random);
}

} // namespace phoenix::simulation
