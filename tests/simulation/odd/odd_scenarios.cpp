// Misbehaving scenarios for command_line.py: seeds that crash, never end, read a random device, or fail.
#include <phoenix/config.hpp>
#include <phoenix/net/sim/scenario.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/sleep.hpp>

#include <chrono>
#include <cstdlib>
#include <random>
#include <string>

#include <unistd.h>

namespace {

using namespace phoenix::net;

task<> wait(nanoseconds time) {
    co_await sleep_for(time);
}

sim::outcome crash(const sim::run_options& options) {
    sim::world all = options.make_world(std::chrono::seconds(1));
    PHOENIX_ASSERT(options.seed != 3, "seed 3 aborts");
    sim::outcome found = sim::conclude(all, "");
    found.operations = 1;
    return found;
}

sim::outcome differ(const sim::run_options& options) {
    sim::world all = options.make_world(sim::plan());
    all.add_node().here().spawn(wait(nanoseconds(std::random_device()())));
    all.run_for(std::chrono::seconds(10));
    all.calm();
    sim::outcome found = sim::conclude(all, options.seed == 1 ? "" : "a failure");
    found.operations = 1;
    return found;
}

task<> wait_outside_of_the_loop(nanoseconds time) {
    co_await sleep_for(time);
    for (;;) {
        ::pause();
    }
}

sim::outcome hang(const sim::run_options& options) {
    sim::world all = options.make_world(sim::plan());
    all.add_node([](sim::node&) { return wait(std::chrono::hours(1)); });
    all.add_node([](sim::node& self) {
        self.note("goes to sleep");
        return wait_outside_of_the_loop(std::chrono::milliseconds(5));
    });
    all.run_for(std::chrono::seconds(1));
    return sim::conclude(all, "");
}

/// Up to seed 200, multiples of 5 fail with "exists twice", and other seeds with "is lost". Above 200, each seed fails
/// for a reason of its own. The closer a seed is to the next multiple of 100, the fewer events it has.
sim::outcome fail(const sim::run_options& options) {
    sim::world all = options.make_world(sim::plan());
    all.add_node();
    for (std::uint64_t seed = options.seed; seed % 100 != 0; ++seed) {
        all.jump_clock(*all.nodes().front(), std::chrono::seconds(1));
    }
    all.calm();
    std::string wrong = "key " + std::to_string(options.seed);
    wrong += options.seed % 5 == 0 ? " exists twice" : " is lost";
    wrong += options.seed >= 200 ? std::string(options.seed - 200, '!') : "";
    if (std::getenv("PHOENIX_ODD_IS_MENDED") != nullptr) {
        wrong.clear();
    }
    sim::outcome found = sim::conclude(all, wrong);
    found.operations = 1;
    return found;
}

} // namespace

int main(int count, char** arguments) {
    return sim::run_scenarios(count, arguments,
                              {{"crash", "seed 3 aborts", &crash},
                               {"differ", "each run behaves differently", &differ},
                               {"hang", "no seed ever ends", &hang},
                               {"fail", "seeds fail for different reasons", &fail}});
}
