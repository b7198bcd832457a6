// Clocks are wrong by hours, and jump by hours while nodes run. This must not end any link. The test also resets
// connections and restarts nodes: their links must recover, and a restarted node must get a higher incarnation
// number than before. All nodes must keep one confirmed time.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <cstdlib>
#include <string>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds clocks_busy_time = 15s;
constexpr net::nanoseconds dialling_max = 3s;
constexpr net::nanoseconds clocks_opening_max = 15s;
constexpr net::nanoseconds clocks_agreeing_max = 20s;

[[nodiscard]] std::uint64_t sessions_made(const cluster& nodes) {
    std::uint64_t made = 0;
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        made += nodes.peer(index)->status().sessions.sessions;
    }
    return made;
}

[[nodiscard]] std::size_t links(const cluster& nodes) {
    std::size_t up = 0;
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        up += nodes.peer(index) != nullptr ? nodes.peer(index)->status().links.size() : 0;
    }
    return up;
}

[[nodiscard]] bool have_one_time(const cluster& nodes) {
    // An idle node reads its clock only about once a second.
    constexpr std::int64_t apart_max_us = 2'000'000;
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        const auto apart =
            static_cast<std::int64_t>(nodes.peer(index)->cluster_time() - nodes.peer(0)->cluster_time());
        if (nodes.peer(index)->admin().is_time_provisional() || std::abs(apart) > apart_max_us) {
            return false;
        }
    }
    return true;
}

class clockmaker {
public:
    explicit clockmaker(net::sim::random_source& random) noexcept : random_(random) {}

    void act(cluster& nodes) {
        const auto are_together = [&] {
            return nodes.are_all_open() && links(nodes) == nodes.size() * (nodes.size() - 1);
        };
        if (!nodes.world().run_until(are_together, clocks_opening_max)) {
            return nodes.blame("not all nodes are open and linked " +
                               std::to_string(clocks_opening_max / 1s) +
                               " s after the last restart or broken link");
        }
        // After a reset, both nodes dial each other. Wait until one of the two connections is closed.
        nodes.world().run_for(dialling_max);
        if (!are_together()) {
            return;
        }
        if (!nodes.world().run_until([&] { return have_one_time(nodes); }, clocks_agreeing_max)) {
            return nodes.blame("the nodes have no common, confirmed time");
        }
        const std::size_t who = random_.below(nodes.size());
        set_clock(nodes, who);
        if (random_.below(2) == 0) {
            restart(nodes, who);
        } else {
            static_cast<void>(
                nodes.world().reset_connection(nodes.at(who), nodes.at((who + 1) % nodes.size())));
        }
    }

private:
    void set_clock(cluster& nodes, std::size_t who) {
        constexpr std::uint64_t most_ms = 24UL * 60 * 60 * 1000;
        const std::uint64_t before = sessions_made(nodes);
        const auto by = std::chrono::milliseconds(random_.below(most_ms));
        nodes.world().jump_clock(nodes.at(who), random_.below(2) == 0 ? by : -by);
        nodes.world().run_for(std::chrono::milliseconds(random_.below(1'000)));
        if (sessions_made(nodes) != before) {
            nodes.blame("a link ended when the clock of node " + std::to_string(who + 1) + " was set");
        }
    }

    void restart(cluster& nodes, std::size_t who) {
        net::sim::world& all = nodes.world();
        const std::uint64_t last = nodes.peer(who)->self().incarnation;
        nodes.stop(who);
        if (!all.run_until([&] { return !nodes.at(who).is_up(); }, clocks_opening_max)) {
            return nodes.blame("node " + std::to_string(who + 1) + " has not stopped");
        }
        all.start(nodes.at(who));
        if (all.run_until([&] { return nodes.is_open(who); }, clocks_opening_max) &&
            nodes.peer(who)->self().incarnation <= last) {
            nodes.blame("node " + std::to_string(who + 1) +
                        " opened in an incarnation that is not higher than before");
        }
    }

    net::sim::random_source& random_;
};

} // namespace

net::sim::outcome run_clocks(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "clocks");
    net::sim::plan plan = net::sim::plan::drawn_from(options.seed, clocks_busy_time);
    // Wrong clocks are the only random fault, so that no link has another reason to end.
    net::sim::fault_plan clocks_alone;
    clocks_alone.clock_skew = std::chrono::minutes(random.below(24UL * 60));
    clocks_alone.clock_drift = plan.faults.clock_drift;
    plan.faults = clocks_alone;
    clockmaker its(random);
    cluster_course course{.faulty = clocks_busy_time};
    course.disturb = [&its](cluster& nodes) {
        its.act(nodes);
    };
    return run_cluster(options, options.adjusted(plan), cluster_shape::orderly_from(random), course);
}

} // namespace phoenix::simulation
