// Measures whether the costs of guests follow their history. With default options, a guest comes each minute, increments a
// counter at a majority, and goes; every second one crashes. The seed is the number of guests, in thousands.
//
// Each cost is the highest value during a hundred guests. At the end, it must be at most 1.2 times that after a thousand.
// The heap is that of the whole simulator, which holds the three members.
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <string>
#include <utility>

#include <malloc.h>

namespace phoenix::simulation {

namespace {

using namespace std::chrono_literals;

class guest_procession {
public:
    explicit guest_procession(const net::sim::run_options& run)
        : guests_(1000 * run.seed), cluster_(run.seed, net::sim::plan(), run.journal) {
        for (node_id id = 1; id <= 3; ++id) {
            add_machine(scenario_options("procession", id, test_cluster::addresses(3))).options.directory =
                "/data";
        }
        replication::node_options& guest =
            add_machine(scenario_options("procession", 0, test_cluster::addresses(1))).options;
        guest.is_guest = true;
    }

    [[nodiscard]] net::sim::outcome run() {
        costs early;
        costs late;
        for (std::uint64_t number = 1; number <= guests_ && !cluster_.has_failed(); ++number) {
            const net::nanoseconds next = world_.elapsed() + 1min;
            visit(number % 2 == 0);
            if (number > guests_ - 100) {
                measure(late);
            } else if (number > 900 && number <= 1000) {
                measure(early);
            }
            world_.run_for(next - world_.elapsed());
        }
        const std::int64_t count = cluster_[2]->open<replication::counter>("visits")->value();
        cluster_.blame(std::cmp_equal(count, guests_) ? ""
                                                      : fmt::format("{} guests count {}", guests_, count));
        std::map<std::string, std::uint64_t> tallies;
        for (const auto& [name, cost] : early) {
            tallies[name + "_early"] = cost;
            tallies[name + "_late"] = late[name];
            if (late[name] * 5 > cost * 6) {
                cluster_.blame(fmt::format("{} has grown from {} to {}", name, cost, late[name]));
            }
        }
        net::sim::outcome found = cluster_.conclude();
        found.operations = guests_;
        found.tallies = std::move(tallies);
        return found;
    }

private:
    using costs = std::map<std::string, std::uint64_t>;

    test_node& add_machine(replication::node_options options) {
        test_node& added = cluster_.add();
        added.options = std::move(options);
        added.types.add<replication::counter>("counter");
        return added;
    }

    void visit(bool crashes) {
        test_node& guest = cluster_[4];
        world_.start(guest.machine());
        cluster_.await([&guest] { return guest.is_running() && !guest->is_loading(); });
        const auto increment = [](auto visits) {
            visits.increment();
        };
        const replication::call_options level(replication::consistency_level::majority, 5s);
        cluster_.blame(
            cluster_.await(guest, guest->open<replication::counter>("visits").update(increment, level))
                .reason);
        crashes ? world_.kill(guest.machine()) : world_.stop(guest.machine());
        cluster_.await([&guest] { return !guest.machine().is_up(); });
    }

    void measure(costs& highest) {
        const auto note = [&highest](const std::string& name, std::uint64_t cost) {
            highest[name] = std::max(highest[name], cost);
        };
        world_.run_for(20s);
        const std::uint64_t sent = world_.counted().bytes;
        world_.run_for(30s);
        note("idle_bytes_per_second", (world_.counted().bytes - sent) / 30);
        note("token_bytes", cluster_[2]->token().to_string().size());
        note("vector_entries", cluster_[2]->status().has.size());
        note("heap_bytes", ::mallinfo2().uordblks + ::mallinfo2().hblkhd);
        for (const net::sim::stored_file& each : world_.list_files(cluster_.machine(2), "/data")) {
            note("snapshot_bytes", each.path.contains("snapshot") ? each.used_bytes : 0);
        }
    }

    const std::uint64_t guests_;
    scenario_cluster<> cluster_;
    net::sim::world& world_ = cluster_.world;
};

} // namespace

net::sim::outcome run_guest_history(const net::sim::run_options& options) {
    return guest_procession(options).run();
}

} // namespace phoenix::simulation
