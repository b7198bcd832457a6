// Measures how long a write takes at each consistency level, and how long a majority read takes. Prints a line of
// JSON for each result.
//
//   phoenix_bench_levels --cpu N --far-cpu N [--seconds S] [--only WORDS]
//
// Three nodes run in three processes on loopback. The writing node has one CPU, and the other two share the far CPU. One
// operation runs at a time. For the durable levels, the nodes keep their data below the current directory.
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/turn_budget.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/node.hpp>

#include "crdt/measure.hpp"
#include "far_process.hpp"
#include "program_options.hpp"
#include "scratch_folder.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <deque>
#include <exception>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using replication::acknowledgements;
using replication::consistency_level;
using steady = std::chrono::steady_clock;

constexpr std::uint64_t nodes = 3;
constexpr net::nanoseconds patience = 20s;

struct settings {
    unsigned cpu = 0;
    unsigned far_cpu = 0;
    double seconds = 1;
    std::string only;
};

struct scene {
    std::string_view name;
    consistency_level wanted;
    bool is_read = false;
};

constexpr std::array scenes{
    scene{"write, local", consistency_level::local},
    scene{"write, 2 nodes", consistency_level::nodes(2)},
    scene{"write, majority", consistency_level::majority},
    scene{"write, all", consistency_level::all},
    scene{"read, majority", consistency_level::majority, true},
    scene{"durable write, local", consistency_level::local.durable()},
    scene{"durable write, 2 nodes", consistency_level::nodes(2).durable()},
    scene{"durable write, majority", consistency_level::majority.durable()},
    scene{"durable write, all", consistency_level::all.durable()},
};

struct side {
    side(unsigned cpu, const replication::node_options& options)
        : loop(pinned_to(cpu)), node(loop, types(), options) {}

    [[nodiscard]] static net::loop_options pinned_to(unsigned cpu) {
        net::loop_options made;
        made.log.level = net::log_level::error;
        made.cpu = cpu;
        return made;
    }

    [[nodiscard]] static replication::type_registry types() {
        replication::type_registry made;
        made.add<crdt::grow_counter>("counter");
        return made;
    }

    net::loop loop;
    replication::node node;
};

net::task<> operate(replication::node* node, const scene* what) {
    const auto increment = [](auto& counter, auto& here) {
        return counter.increment(here, 1);
    };
    net::task<replication::result<replication::acknowledgements>> pending =
        what->is_read ? node->read_barrier(what->wanted, patience)
                      : node->open<crdt::grow_counter>("hits").update(increment, what->wanted, patience);
    const replication::result<replication::acknowledgements> done = co_await std::move(pending);
    if (!done) {
        throw std::runtime_error(std::string(what->name) + ": " + to_string(done));
    }
}

[[nodiscard]] double microseconds_since(steady::time_point begun) {
    return std::chrono::duration<double, std::micro>(steady::now() - begun).count();
}

net::task<std::vector<double>> time_operations(side* near, const scene* what, double seconds) {
    near->loop.spawn(near->node.run());
    const scene all_are_open{"waiting for the other nodes", consistency_level::all, true};
    co_await operate(&near->node, &all_are_open);
    if (what->wanted.is_durable()) {
        // New nodes allocate the files of their journals in the background, which keeps the disk busy.
        co_await net::sleep_for(1s);
    }
    // The first operation creates the object, and is not timed.
    co_await operate(&near->node, what);
    std::vector<double> times_us;
    const steady::time_point first = steady::now();
    do {
        const steady::time_point begun = steady::now();
        co_await operate(&near->node, what);
        times_us.push_back(microseconds_since(begun));
        // A local write does not wait, so the node needs a turn to send it.
        co_await net::next_turn();
    } while (microseconds_since(first) < seconds * 1e6);
    near->loop.stop();
    co_return times_us;
}

void measure(const scene& what, const settings& options) {
    const bench::scratch_folder folder(what.wanted.is_durable(), nodes);
    replication::node_options next;
    next.cluster = "bench";
    next.secret = "the secret of a benchmark on loopback";
    next.members = {1, 2, 3};
    next.listen = net::endpoint::loopback_v4(0);
    // Each node dials those that have started before it.
    std::deque<bench::far_process<std::atomic<std::uint16_t>>> others;
    for (next.id = node_id(nodes); next.id > 1; next.id = node_id(next.id - 1)) {
        next.directory = folder.of(next.id);
        auto& started = others.emplace_back([&](std::atomic<std::uint16_t>& port) {
            side far(options.far_cpu, next);
            port = far.node.local_endpoint().value().port();
            far.loop.run(far.node.run());
        });
        started.wait_until([](const std::atomic<std::uint16_t>& port) { return port != 0; });
        next.peers.push_back("127.0.0.1:" + std::to_string(started.board().load()));
    }
    next.directory = folder.of(next.id);
    side near(options.cpu, next);
    std::vector<double> times_us = near.loop.run(time_operations(&near, &what, options.seconds));
    std::ranges::sort(times_us);
    const crdt::bench::report to{std::string(what.name)};
    to.line("p50", "us", times_us[times_us.size() / 2]);
    to.line("p99", "us", times_us[times_us.size() * 99 / 100]);
}

} // namespace

int main(int count, char** words) try {
    settings options;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu" || name == "--far-cpu") {
            (name == "--cpu" ? options.cpu : options.far_cpu) = static_cast<unsigned>(std::stoul(value));
        } else if (name == "--seconds") {
            options.seconds = std::stod(value);
        } else if (name == "--only") {
            options.only = value;
        } else {
            return false;
        }
        return true;
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fprintf(stderr,
                     "usage: phoenix_bench_levels --cpu N --far-cpu N [--seconds S] [--only WORDS]\n");
        return 2;
    }
    for (const scene& each : scenes) {
        if (each.name.find(options.only) != std::string_view::npos) {
            measure(each, options);
        }
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_levels: %s\n", error.what());
    return 1;
}
