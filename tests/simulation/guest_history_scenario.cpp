// Measures whether the costs of guests follow their history. With default options, a guest comes each minute, increments a
// counter at a majority, and goes; every second one crashes. The seed is the number of guests, in thousands.
//
// Each cost is the mean during a hundred guests. At the end, it must be at most 1.2 times that after a thousand.
#include "scenario_nodes.hpp"
#include "scenarios.hpp"

#include <fmt/format.h>

#include <chrono>
#include <map>
#include <string>
#include <utility>

#include <malloc.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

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
            if (number > guests_ - window) {
                measure(late);
            } else if (number > 1000 - window && number <= 1000) {
                measure(early);
            }
            world_.run_for(next - world_.elapsed());
        }
        const std::int64_t count = cluster_[2]->open<replication::counter>("visits")->value();
        cluster_.blame(std::cmp_equal(count, guests_) ? ""
                                                      : fmt::format("{} guests count {}", guests_, count));
        std::map<std::string, std::uint64_t> tallies;
        for (const auto& [name, cost] : early) {
            tallies[name + "_early"] = cost / window;
            tallies[name + "_late"] = late[name] / window;
            if (late[name] * 5 > cost * 6) {
                cluster_.blame(
                    fmt::format("{} has grown from {} to {}", name, cost / window, late[name] / window));
            }
        }
        net::sim::outcome found = cluster_.conclude();
        found.operations = guests_;
        found.tallies = std::move(tallies);
        return found;
    }

private:
    /// The sums over a window of guests.
    using costs = std::map<std::string, std::uint64_t>;

    static constexpr std::uint64_t window = 100;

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

    void measure(costs& sums) {
        world_.run_for(20s);
        const std::uint64_t sent = world_.counted().bytes;
        world_.run_for(30s);
        sums["idle_bytes_per_second"] += (world_.counted().bytes - sent) / 30;
        sums["token_bytes"] += cluster_[2]->token().to_string().size();
        sums["vector_entries"] += cluster_[2]->status().has.size();
        sums["snapshot_bytes"] += cluster_[2]->status().durability->snapshot_bytes;
        sums["heap_bytes"] += heap_of(cluster_[2]);
    }

    /// Returns the bytes that the end of a process frees. A copy of the simulator tries that, so the run goes on.
    [[nodiscard]] std::uint64_t heap_of(const test_node& member) {
        const auto allocated = [] {
            return ::mallinfo2().uordblks + ::mallinfo2().hblkhd;
        };
        void* const shared =
            ::mmap(nullptr, sizeof(std::uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
        auto* const freed = static_cast<std::uint64_t*>(shared);
        const pid_t copy = ::fork();
        if (copy == 0) {
            const std::uint64_t before = allocated();
            world_.kill(member.machine());
            cluster_.await([&member] { return !member.machine().is_up(); });
            *freed = before - allocated();
            ::_exit(0);
        }
        ::waitpid(copy, nullptr, 0);
        const std::uint64_t bytes = *freed;
        ::munmap(shared, sizeof(std::uint64_t));
        cluster_.blame(bytes == 0 ? "the heap could not be measured" : "");
        return bytes;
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
