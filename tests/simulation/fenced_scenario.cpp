// A machine is isolated while clients still write to it. Meanwhile, a second machine starts a node with the same id.
// When the first machine returns, its writes must reach all nodes, although the second machine has a later incarnation.
// But once a closing has ended the first process, it must be refused, and no other write may be lost.
#include "cluster_run.hpp"
#include "scenarios.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

constexpr net::nanoseconds fenced_busy_time = 1s;
constexpr net::nanoseconds fenced_opening_max = 15s;
constexpr net::nanoseconds returning_max = 10s;

void replace(cluster& nodes, std::size_t lost, net::sim::random_source& random) {
    net::sim::world& all = nodes.world();
    const auto for_up_to = [&](std::uint64_t milliseconds) {
        all.run_for(std::chrono::milliseconds(random.below(milliseconds)));
    };
    if (!all.run_until([&] { return nodes.are_all_open(); }, fenced_opening_max)) {
        return nodes.blame("not all nodes have opened");
    }
    for_up_to(1'000);
    nodes.isolate(lost);
    for_up_to(10'000);

    std::vector<std::size_t> others;
    for (std::size_t index = 0; index < nodes.size(); ++index) {
        if (index != lost) {
            others.push_back(index);
        }
    }
    const std::size_t heir = nodes.add(node_id(lost + 1), std::move(others));
    if (!all.run_until([&] { return nodes.is_open(heir); }, fenced_opening_max)) {
        return nodes.blame("the second node with the same id has not opened");
    }
    for_up_to(2'000);
    const crdt::replica_id process = nodes.peer(lost)->self();
    const auto delivered = [&] {
        std::uint64_t most = 0;
        for (std::size_t index = 0; index < nodes.size(); ++index) {
            if (const replication::node* const other = nodes.peer(index); index != lost && other != nullptr) {
                most = std::max(most, other->status().has.at(process));
            }
        }
        return most;
    };
    // Its successor may fence the process before any other link works. A closing can end it until one does.
    std::uint64_t before = delivered();
    const auto is_heard = [&] {
        if (nodes.peer(lost)->status().links.empty()) {
            before = delivered(); // its old links may deliver some batches, and then time out
        }
        return delivered() >= std::min(before + 1, nodes.peer(lost)->status().has.at(process));
    };
    nodes.rejoin(lost);
    const auto is_refused = [&] {
        return nodes.peer(lost)->admin().loading_obstacle().contains("closing");
    };
    if (!all.run_until([&] { return (is_heard() && nodes.peer(lost)->admin().is_fenced()) || is_refused(); },
                       returning_max)) {
        return nodes.blame("the node that was isolated is neither fenced nor refused");
    }
    if (is_refused()) {
        return nodes.abandon(lost);
    }
    nodes.dismiss(lost);
    if (random.below(2) == 0) {
        return nodes.stop(lost);
    }
    // Its links may still time out before it has delivered the rest.
    const auto is_settled = [&] {
        return is_refused() || delivered() >= nodes.peer(lost)->status().has.at(process);
    };
    if (all.run_until(is_settled, returning_max) && is_refused()) {
        nodes.abandon(lost);
    }
}

} // namespace

net::sim::outcome run_fenced(const net::sim::run_options& options) {
    net::sim::random_source random(options.seed, "replacements");
    cluster_shape shape = cluster_shape::orderly_from(random);
    const std::size_t lost = random.below(shape.nodes);
    cluster_course course{.faulty = fenced_busy_time};
    course.finish = [&](cluster& nodes) {
        replace(nodes, lost, random);
    };
    return run_cluster(options, options.adjusted(draw_orderly_plan(options.seed)), std::move(shape), course);
}

} // namespace phoenix::simulation
