// Five nodes hold a keyspace with factor 3, and a sixth joins while all five write. A single seed prints the figures.
//
// The *bytes that had to move* are the keys and encoded states of the objects that existed when the node started,
// once for each new replica of their shard. To keep the loads even, a few shards also move between the five.
// The *traffic* is every byte on every connection from that start until shortly
// after all nodes have settled, minus the bytes of a control run: the same seed, load and time, but no new node. So
// handshakes, announcements, frame headers, duplicates and the additional forwarding of the load all count as traffic.
// Links are not compressed.
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sleep.hpp>

#include "keyspace/rendezvous.hpp"
#include "placed_machine.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <chrono>
#include <iomanip>
#include <sstream>
#include <string>
#include <vector>

namespace phoenix::simulation {

using namespace std::chrono_literals;

namespace {

constexpr std::size_t rebalance_founders = 5;
constexpr std::size_t preloaded_keys = 10'000;
constexpr std::size_t rebalance_value_bytes = 1'000;
/// The time between two writes of one node.
constexpr net::nanoseconds load_interval = 5ms;
/// The shards are small (170 KB), and the rounds that enrol a replica and retire another take about 50 KB for each.
constexpr double traffic_ratio_max = 1.6;

[[nodiscard]] net::sim::plan rebalance_plan() {
    net::sim::plan plan;
    // 50 Mbit/s, so that the move lasts long enough for hundreds of writes to overlap with it.
    plan.bytes_per_second = 6'250'000;
    return plan;
}

class rebalance_cluster {
public:
    explicit rebalance_cluster(const net::sim::run_options& options)
        : cluster_(options.seed, options.adjusted(rebalance_plan()), options.journal) {
        while (cluster_.size() < rebalance_founders) {
            add_machine();
        }
        settle();
        preload();
        for (placed_machine& each : cluster_) {
            each.machine().here().spawn(keep_writing(&each));
        }
        world_.run_for(200ms);
    }

    void add_machine() {
        placed_machine& made = cluster_.add(node_id(cluster_.size() + 1), rebalance_founders);
        made.options.links.compression = replication::link_compression::none;
    }

    /// Runs until all nodes have settled, or for a minute. Returns false in the latter case.
    bool settle() {
        const auto is_settled = [](const placed_machine& each) {
            return each.is_running() && each.placed->space.status().is_settled();
        };
        const auto round = [&] {
            world_.run_for(10ms);
            return std::ranges::all_of(cluster_, is_settled) ? "" : "a node does not settle";
        };
        return cluster_.repeat(60s, round).empty();
    }

    /// Returns the replicas of each shard.
    [[nodiscard]] replication::shard_map replicas() const {
        const placed_machine& first = cluster_[1];
        replication::shard_map map;
        while (map.size() < first.layout.shards) {
            map.push_back(first.placed->space.status(static_cast<std::uint32_t>(map.size())).replicas);
        }
        return map;
    }

    /// Returns the size of the first `count` acknowledged objects on the nodes that were no replicas `before`.
    [[nodiscard]] std::size_t bytes_at_new_replicas(std::size_t count,
                                                    const replication::shard_map& before) const {
        std::size_t bytes = 0;
        for (const placed_machine& each : cluster_) {
            const replication::keyspace& space = each.placed->space;
            for (const std::string& key : std::span(acknowledged_).first(count)) {
                const auto* const found = space.find_here<placed_text>(key);
                if (found != nullptr &&
                    !std::ranges::binary_search(before[space.shard_of(key)], each.options.id)) {
                    bytes += key.size() + crdt::encode(*found).size();
                }
            }
        }
        return bytes;
    }

    /// Ends the load, and returns the number of acknowledged writes that are not on exactly three nodes.
    [[nodiscard]] std::size_t count_misplaced() {
        is_loaded_ = false;
        world_.run_for(500ms);
        return static_cast<std::size_t>(std::ranges::count_if(acknowledged_, [&](const std::string& key) {
            return std::ranges::count_if(cluster_, [&](const placed_machine& each) {
                       const auto* const found = each.placed->space.find_here<placed_text>(key);
                       return found != nullptr && found->value() == value_for(key);
                   }) != 3;
        }));
    }

    [[nodiscard]] net::sim::world& world() noexcept { return world_; }

    [[nodiscard]] std::size_t acknowledged() const noexcept { return acknowledged_.size(); }

    [[nodiscard]] std::size_t failures() const noexcept { return failures_; }

private:
    [[nodiscard]] static std::string value_for(std::string key) {
        key.resize(rebalance_value_bytes, '.');
        return key;
    }

    [[nodiscard]] std::string next_key() { return "key:" + std::to_string(started_++); }

    [[nodiscard]] net::task<> write(placed_service* on, std::string key) {
        const std::string value = value_for(key);
        const replication::result<replication::acknowledgements> result = co_await on->space.update(
            on->set, key, value, replication::call_options(replication::consistency_level::majority, 2s));
        if (result) {
            acknowledged_.push_back(key);
        } else {
            ++failures_;
        }
    }

    /// Writes on the replicas themselves, which saves most of the simulator's work.
    void preload() {
        const replication::keyspace& space = cluster_[1].placed->space;
        while (started_ < preloaded_keys) {
            std::string key = next_key();
            placed_machine& holder =
                cluster_.nodes()[space.status(space.shard_of(key)).replicas[started_ % 3] - 1];
            holder.machine().here().spawn(write(&*holder.placed, std::move(key)));
        }
        while (acknowledged_.size() + failures_ < preloaded_keys) {
            world_.run_for(100ms);
        }
    }

    /// Starts writes at a fixed rate, so that both runs have the same load however long a write takes.
    [[nodiscard]] net::task<> keep_writing(placed_machine* on) {
        while (is_loaded_) {
            on->machine().here().spawn(write(&*on->placed, next_key()));
            co_await net::sleep_for(load_interval);
        }
    }

    std::size_t started_ = 0;
    std::size_t failures_ = 0;
    std::vector<std::string> acknowledged_;
    bool is_loaded_ = true;
    scenario_cluster<placed_machine> cluster_;
    net::sim::world& world_ = cluster_.world;
};

[[nodiscard]] std::uint64_t measure_control_run(net::sim::run_options options, net::nanoseconds time) {
    options.journal = {};
    rebalance_cluster control(options);
    const std::uint64_t before = control.world().counted().bytes;
    control.world().run_for(time);
    return control.world().counted().bytes - before;
}

} // namespace

net::sim::outcome run_rebalance(const net::sim::run_options& options) {
    rebalance_cluster cluster(options);
    net::sim::world& world = cluster.world();
    const net::nanoseconds began = world.elapsed();
    const std::uint64_t bytes_before = world.counted().bytes;
    const std::size_t existing = cluster.acknowledged();
    const replication::shard_map before = cluster.replicas();
    cluster.add_machine();
    const bool has_settled = cluster.settle();
    const net::nanoseconds took = world.elapsed() - began;
    world.run_for(100ms);
    const std::uint64_t total = world.counted().bytes - bytes_before;
    const std::size_t written = cluster.acknowledged() - existing;
    const std::uint64_t control = measure_control_run(options, world.elapsed() - began);
    const std::size_t misplaced = cluster.count_misplaced();
    const std::size_t moved = cluster.bytes_at_new_replicas(existing, before);
    const double ratio =
        (static_cast<double>(total) - static_cast<double>(control)) / static_cast<double>(moved);

    std::ostringstream figures;
    figures << existing << " objects on 5 nodes; a sixth has its shards after " << took / 1ms << " ms\n"
            << "writes meanwhile: " << written << "; failed: " << cluster.failures()
            << "; acknowledged, but not on exactly 3 nodes: " << misplaced << '\n'
            << "bytes that had to move: " << moved << "; on the wire: " << total
            << "; in the control run: " << control << '\n'
            << "traffic: " << std::fixed << std::setprecision(3) << ratio
            << " times the bytes that had to move";
    const bool is_green =
        has_settled && misplaced == 0 && cluster.failures() == 0 && ratio <= traffic_ratio_max;
    net::sim::outcome found =
        net::sim::conclude(world, is_green ? "" : "the move misses its aim: " + figures.str());
    found.about = figures.str();
    found.operations = cluster.acknowledged();
    return found;
}

} // namespace phoenix::simulation
