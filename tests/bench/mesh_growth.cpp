// The cost of a full mesh as it grows: forming, writes, idling and a restart. A second mesh measures placed writes.
//
//   phoenix_bench_mesh_growth [--cpu N] [--round-trip MILLISECONDS] [--nodes N]...
//
// Prints one line of JSON for each measurement. The nodes have default options, and run in the simulator. So the CPU
// times include the simulator but no kernel, and the bytes include no TCP headers.
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/replication/node.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../support/test_cluster.hpp"
#include "crdt/measure.hpp"
#include "program_options.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <exception>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace phoenix;
using namespace std::chrono_literals;
using replication::testing::test_cluster;
using replication::testing::test_node;

class full_mesh {
public:
    full_mesh(std::size_t size, const net::sim::plan& network, bool has_keyspace)
        : report_(std::to_string(size) + " nodes"), spaces_(has_keyspace ? size : 0), cluster_(1, network) {
        for (std::size_t index = 0; index < size; ++index) {
            add_node(index, test_cluster::addresses(size));
        }
    }

    void measure() {
        constexpr int rounds = 10;
        const auto size = static_cast<double>(cluster_.nodes().size());
        report_cost("forming, for each node", size, [this] { settle(); });
        write(1);
        const double batches_before = batches_sent();
        report_cost("a write, in all", rounds * size, [this] { write(rounds); });
        settle();
        report_.line("a write, for each receiver", "copies",
                     (batches_sent() - batches_before) / (rounds * size * (size - 1)));
        report_cost("an idle second, for each node", 5 * size, [this] { cluster_.world.run_for(5s); });
        report_cost("3 s with a restart, in all", 1, [this] {
            cluster_.world.kill(cluster_.nodes().back().machine());
            cluster_.world.start(cluster_.nodes().back().machine());
            settle();
        });
    }

    /// The load is the same for all sizes: 10,000 writes per second, from all nodes in turn, each to a majority.
    void measure_placed() {
        constexpr std::size_t writes = 20'000;
        settle();
        write_placed(writes / 10);
        report_cost("a placed write, in all", writes, [this] { write_placed(writes); });
        report_cost("as much time without writes, in all", writes,
                    [&] { cluster_.world.run_for(writes * placed_interval); });
    }

private:
    static constexpr std::chrono::microseconds placed_interval{100};

    void add_node(std::size_t index, std::vector<std::string> peers) {
        std::erase(peers, test_cluster::address_of(index + 1));
        test_node& added = cluster_.add(test_cluster::options(node_id(index + 1), std::move(peers)),
                                        net::sim::node::silent());
        added.options.cluster = "bench";
        added.options.secret = "the secret of a simulated cluster";
        added.types = {};
        added.types.add<crdt::pn_counter>("counter");
        if (!spaces_.empty()) {
            added.on_start = [this, index](replication::node& node) {
                spaces_[index] = &node.open_keyspace({.name = "placed", .shards = 64, .factor = 3});
                increment_ = spaces_[index]->define<crdt::pn_counter, std::int64_t>(
                    "increment", [](auto counter, std::int64_t amount) { counter.increment(amount); });
            };
        }
    }

    void settle() {
        cluster_.world.run_for(3s);
        if (std::ranges::any_of(cluster_.nodes(), [](const test_node& each) { return each->is_loading(); })) {
            throw std::runtime_error("expected all nodes to finish loading within 3 s");
        }
    }

    /// In each round of 100 ms, each node increments a counter.
    void write(int rounds) {
        for (int round = 0; round < rounds; ++round) {
            for (const test_node& each : cluster_.nodes()) {
                replication::unstable::objects(*each).edit<crdt::pn_counter>(
                    "hits", [](auto counter) { counter.increment(); });
                cluster_.world.run_for(100'000us / std::ssize(cluster_.nodes()));
            }
        }
    }

    void write_placed(std::size_t writes) {
        confirmed_ = 0;
        for (std::size_t number = 0; number < writes; ++number) {
            const std::size_t index = number % cluster_.nodes().size();
            cluster_.nodes()[index].machine().here().spawn(
                increment(*spaces_[index], std::to_string(number % 997)));
            cluster_.world.run_for(placed_interval);
        }
        if (!cluster_.world.run_until([&] { return confirmed_ == writes; }, 5s)) {
            throw std::runtime_error("expected all placed writes to reach a majority");
        }
    }

    [[nodiscard]] net::task<> increment(replication::keyspace& space, std::string key) {
        const std::int64_t amount = 1;
        const auto written =
            co_await space.update(*increment_, key, amount, replication::consistency_level::majority, 5s);
        confirmed_ += written ? 1 : 0;
    }

    [[nodiscard]] double batches_sent() const {
        std::uint64_t sum = 0;
        for (const test_node& each : cluster_.nodes()) {
            sum += each->status(replication::status_scope::brief).delta.batches_sent;
        }
        return static_cast<double>(sum);
    }

    /// Prints the CPU time and the traffic of `work`, divided by `shares`.
    void report_cost(const std::string& label, double shares, const std::function<void()>& work) {
        const std::uint64_t bytes_before = cluster_.world.counted().bytes;
        const double began_ns = crdt::bench::processor_time_ns();
        work();
        report_.line(label + ", CPU time", "ms",
                     (crdt::bench::processor_time_ns() - began_ns) / 1e6 / shares);
        report_.line(label + ", traffic", "B",
                     static_cast<double>(cluster_.world.counted().bytes - bytes_before) / shares);
    }

    crdt::bench::report report_;
    std::vector<replication::keyspace*> spaces_;
    /// Equal on all nodes.
    std::optional<replication::keyspace_operation<crdt::pn_counter, std::int64_t>> increment_;
    std::size_t confirmed_ = 0;
    test_cluster cluster_;
};

} // namespace

int main(int count, char** words) try {
    std::vector<std::size_t> sizes;
    net::sim::plan network;
    network.tail_rate = network.short_rate = network.late_rate = 0;
    const auto take = [&](std::string_view name, const std::string& value) {
        if (name == "--cpu") {
            bench::pin_to(std::stoi(value));
            return true;
        }
        if (name == "--round-trip") {
            network.latency += std::stoi(value) * 500us;
            return network.latency > 0us;
        }
        return name == "--nodes" && sizes.emplace_back(std::stoul(value)) >= 2 && sizes.back() <= 250;
    };
    if (!bench::for_each_option(std::span(words, static_cast<std::size_t>(count)), take)) {
        std::fprintf(
            stderr,
            "usage: phoenix_bench_mesh_growth [--cpu N] [--round-trip MILLISECONDS] [--nodes 2..250]...\n");
        return 2;
    }
    if (sizes.empty()) {
        sizes = {3, 5, 10, 25, 50, 100};
    }
    for (const std::size_t size : sizes) {
        full_mesh(size, network, false).measure();
        full_mesh(size, network, true).measure_placed();
    }
    return 0;
} catch (const std::exception& error) {

    std::fprintf(stderr, "phoenix_bench_mesh_growth: %s\n", error.what());
    return 1;
}
