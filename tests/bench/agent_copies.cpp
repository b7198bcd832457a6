// The cost of an agent with three copies, beside one with a copy on each of nine nodes.
//
//   phoenix_bench_agent_copies [--cpu N] [--agents N]
//
// Four tasks on each node give new agents a count and a name: on one of the agent's replicas, or on any node. Prints one
// line of JSON for each measurement. The nodes have default options, and run in the simulator, 25 us apart. So the CPU
// times include the simulator, but no kernel.
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/agents/agent.hpp>
#include <phoenix/replication/node.hpp>

#include "../support/test_cluster.hpp"
#include "crdt/measure.hpp"
#include "program_options.hpp"
#include "visitor.hpp"

#include <chrono>
#include <cstdio>
#include <exception>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using replication::testing::test_cluster;
using replication::testing::test_node;
namespace agents = replication::agents;

constexpr std::size_t node_count = 9;
constexpr std::size_t tasks_per_node = 4;

using bench::visitor;

/// For one agent.
struct cost {
    double cpu_us;
    double messages;
    double bytes;
};

/// Takes ids until none is left, and counts the agents that it has written.
template <class State>
net::task<> write_agents(replication::node* self, std::vector<std::string>* ids, std::size_t* written) {
    const auto increment = [](auto visits) {
        visits.increment();
    };
    while (!ids->empty()) {
        const std::string name = "visitor " + ids->back();
        agents::agent<State> one = self->open_agent<State>(ids->back());
        ids->pop_back();
        const replication::result<> counted = co_await one.visits.update(increment, 60s);
        const replication::result<> named = co_await one.name.set(name, 60s);
        *written += counted && named ? 1 : 0;
        co_await net::sleep_for(100us);
    }
}

template <class State>
cost measure(std::size_t count, bool is_on_replica) {
    std::vector<std::vector<std::string>> ids(node_count);
    std::size_t written = 0;
    net::sim::plan network;
    network.latency = 25us;
    network.jitter = 0us;
    network.tail_rate = network.short_rate = network.late_rate = 0;
    test_cluster cluster(1, network);
    for (node_id id = 1; id <= node_count; ++id) {
        test_node& added = cluster.add(test_cluster::options(id, test_cluster::addresses(node_count)),
                                       net::sim::node::silent());
        for (node_id member = 1; member <= node_count; ++member) {
            added.options.members.push_back(member);
        }
        added.declare = [](agents::schema& schema) {
            schema.add<State>("visitor");
        };
    }
    cluster.world.run_for(15s);
    for (std::size_t number = 0; number < count; ++number) {
        const std::string id = std::to_string(number);
        const std::vector<node_id> replicas = cluster[1]->open_agent<State>(id).visits.replicas();
        ids[is_on_replica ? replicas[number % replicas.size()] - 1 : number % node_count].push_back(id);
    }

    const auto before = cluster.world.counted();
    const double began_ns = crdt::bench::processor_time_ns();
    for (std::size_t task = 0; task < node_count * tasks_per_node; ++task) {
        const test_node& home = cluster.nodes()[task % node_count];
        home.machine().here().spawn(write_agents<State>(home.get(), &ids[task % node_count], &written));
    }
    if (!cluster.world.run_until([&] { return written == count; }, 2min)) {
        throw std::runtime_error("expected all updates to succeed");
    }
    cluster.world.run_for(50ms);
    const auto shares = static_cast<double>(count);
    return {(crdt::bench::processor_time_ns() - began_ns) / 1e3 / shares,
            static_cast<double>(cluster.world.counted().messages - before.messages) / shares,
            static_cast<double>(cluster.world.counted().bytes - before.bytes) / shares};
}

void report(const char* scene, const cost& three, const cost& nine) {
    const crdt::bench::report to(scene);
    to.line("CPU time", "us", three.cpu_us, "nine copies", nine.cpu_us);
    to.line("messages", "messages", three.messages, "nine copies", nine.messages);
    to.line("traffic", "B", three.bytes, "nine copies", nine.bytes);
}

} // namespace

int main(int count, char** words) try {
    std::size_t agent_count = 5000;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu") {
            bench::pin_to(std::stoi(value));
            return true;
        }
        agent_count = std::stoul(value);
        return name == "--agents" && agent_count > 0;
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fprintf(stderr, "usage: phoenix_bench_agent_copies [--cpu N] [--agents N]\n");
        return 2;
    }
    const cost nine = measure<visitor<false>>(agent_count, false);
    report("an agent on a replica", measure<visitor<true>>(agent_count, true), nine);
    report("an agent on any node", measure<visitor<true>>(agent_count, false), nine);
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_agent_copies: %s\n", error.what());
    return 1;
}
