// The cluster of the scenarios. Unlike a test, a scenario throws nothing: it keeps its first failure, and concludes.
//
//   cluster.world.calm();
//   cluster.blame(cluster.poll(100ms, 45s, [&] { return find_difference(); }));
//   return cluster.conclude();
#pragma once

#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/scenario.hpp>

#include "../support/test_cluster.hpp"

#include <chrono>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::simulation {

using replication::testing::ensure_directory;
using replication::testing::test_cluster;
using replication::testing::test_node;

/// Like test_cluster::options(), for a named cluster whose frames are not authenticated.
[[nodiscard]] inline replication::node_options scenario_options(std::string cluster_name, node_id id,
                                                                std::vector<std::string> peers = {}) {
    replication::node_options options = test_cluster::options(id, std::move(peers));
    options.cluster = std::move(cluster_name);
    options.security.frames = replication::frame_authentication::off;
    return options;
}

/// A base class of scenario_cluster, so that it outlives the processes, which may still blame while they unwind.
struct first_failure {
    std::string failure_;
};

/// Make it the last member of a scenario, since its processes use the other members until they have ended.
template <class Node = test_node>
class scenario_cluster : first_failure, public replication::testing::cluster_of<Node> {
    using base = replication::testing::cluster_of<Node>;

public:
    using base::base;
    using base::nodes;
    using base::world;

    /// Adds a machine that does not log, since faults would flood the log.
    template <class... Arguments>
    Node& add(Arguments&&... arguments) {
        return this->add_machine(net::sim::node::silent(), std::forward<Arguments>(arguments)...);
    }

    [[nodiscard]] auto begin() noexcept { return nodes().begin(); }

    [[nodiscard]] auto begin() const noexcept { return nodes().begin(); }

    [[nodiscard]] auto end() noexcept { return nodes().end(); }

    [[nodiscard]] auto end() const noexcept { return nodes().end(); }

    [[nodiscard]] std::size_t size() const noexcept { return nodes().size(); }

    [[nodiscard]] Node& any(net::sim::random_source& random) { return nodes()[random.below(size())]; }

    /// Kills a process, and starts the next one after `pause`. No time passes, so the process itself may call this.
    void restart_later(const test_node& which, net::nanoseconds pause) {
        world.kill(which.machine());
        world.after(pause, [this, &which] { world.start(which.machine()); });
    }

    /// Starts a machine that is down, and restarts a node that is fenced because it began with a clock that was behind.
    /// Also restarts a banned node, which helps if it has no disk.
    void revive(const test_node& which) {
        if (which.is_running() && (which->admin().is_fenced() || which->admin().is_banned())) {
            world.kill(which.machine());
        }
        world.start(which.machine());
    }

    /// Repeats a `round`, which lets time pass and names an obstacle, until there is none or the run has failed.
    /// Returns an empty string, or the obstacle that remains after `at_most`.
    [[nodiscard]] std::string repeat(net::nanoseconds at_most, const std::function<std::string()>& round) {
        const net::nanoseconds deadline = world.elapsed() + at_most;
        for (std::string noted; !has_failed();) {
            const std::string obstacle = round();
            if (obstacle.empty()) {
                break;
            }
            if (world.elapsed() >= deadline) {
                return obstacle + ", after a wait of " + std::to_string(at_most / std::chrono::seconds(1)) +
                       " s";
            }
            if (std::exchange(noted, obstacle) != obstacle) {
                world.note(obstacle);
            }
        }
        return {};
    }

    /// Like repeat(), but only looks for an obstacle: at once, and then after each `step`.
    [[nodiscard]] std::string poll(net::nanoseconds step, net::nanoseconds at_most,
                                   const std::function<std::string()>& find_obstacle) {
        bool is_first = true;
        return repeat(at_most, [&] {
            if (!std::exchange(is_first, false)) {
                world.run_for(step);
            }
            return find_obstacle();
        });
    }

    /// Makes `wrong` the failure of the run, unless it is empty or there is an earlier one.
    void blame(const std::string& wrong) {
        if (!has_failed() && !wrong.empty()) {
            world.note(wrong);
            failure_ = wrong;
        }
    }

    [[nodiscard]] const std::string& failure() const noexcept { return failure_; }

    [[nodiscard]] bool has_failed() const noexcept { return !failure_.empty(); }

    [[nodiscard]] net::sim::outcome conclude() { return net::sim::conclude(world, failure_); }
};

/// True if a damaged node reports that only repair_directory() can end its loading.
[[nodiscard]] inline bool asks_for_repair(replication::node& node) {
    return node.admin().loading_obstacle().contains("waiting will not help");
}

} // namespace phoenix::simulation
