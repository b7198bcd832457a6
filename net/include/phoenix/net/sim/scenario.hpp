// Runs a service in simulated worlds, one per seed, to find a seed that breaks it.
//
//   sim::outcome sell(const sim::run_options& options) {
//       std::vector<int> shown(3);                       // objects that nodes use must outlive the world
//       sim::world all = options.make_world(10s);
//       for (int& each : shown) {
//           all.add_node([&each](sim::node& self) { return auction(self, each); });
//       }
//       all.run_for(10s);                               // with random faults, drawn from the seed
//       all.calm();
//       const auto are_equal = [&] { return shown[0] == shown[1] && shown[1] == shown[2]; };
//       return sim::conclude(all, all.run_until(are_equal, 60s) ? "" : "the nodes show different bids");
//   }
//   int main(int count, char** arguments) {
//       return sim::run_scenarios(count, arguments, {{"auction", "three nodes sell one lot", &sell}});
//   }
//
// `--seeds 1..1000 --jobs 2` runs many seeds. A seed that fails is called red. The runner repeats up to three red
// seeds, and writes an event log and a diagram for each. `--help` lists all options. Link phoenix::sim_runner.
// run_scenarios() forks, so call it before you start any thread.
#pragma once

#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace phoenix::net::sim {

class world;

/// The result of one seed.
struct outcome {
    /// Empty if all requirements were met.
    std::string failure;
    /// A description of the world.
    std::string about;
    std::uint64_t trace = 0;
    nanoseconds simulated{0};
    /// Number of operations, as the scenario counts them. A run with no operations is red.
    std::uint64_t operations = 0;
    /// Time from the end of the faults until the service had recovered. conclude() sets it to world::calm_for().
    nanoseconds healing{0};
    statistics counted;
    disk_statistics disks;
    /// The scenario's own counters, whose sums are printed after the last seed. The names contain no spaces. Together
    /// with their numbers, they may take 2,000 characters.
    std::map<std::string, std::uint64_t> tallies = {};

    [[nodiscard]] std::uint64_t faults() const noexcept { return counted.faults() + disks.faults(); }
};

/// The arguments of a scenario.
struct run_options {
    std::uint64_t seed = 0;
    /// Called for every event; may be empty.
    journal_sink journal;
    bool without_faults = false;
    /// Applies the settings of the command line to a plan; may be empty.
    std::function<void(plan&)> adjust;

    /// Returns a world for a run of about `length`. Its plan comes from the seed and the command line's settings.
    [[nodiscard]] world make_world(nanoseconds length) const;

    /// Returns a world with a plan that the scenario has prepared itself. Command-line settings take precedence.
    [[nodiscard]] world make_world(const plan& drawn) const;

    /// Returns `drawn` with the command-line settings applied.
    [[nodiscard]] plan adjusted(plan drawn) const;
};

/// Returns the result of a scenario, including all counters of its world. Messages and disk operations count as
/// operations. `failure` is empty if all requirements were met. An exception from a task of a node also counts as a
/// failure, unless plan::restart_after is set.
[[nodiscard]] outcome conclude(world& all, std::string failure);

struct scenario {
    std::string name;
    /// A description for --help.
    std::string about;
    /// Called for each seed. A worker process runs many seeds, one after the other. An exception makes the seed
    /// red.
    std::function<outcome(const run_options& options)> run;
};

/// Implements main(): parses the command line, runs the seeds of a scenario, and prints the results. Returns 0 if all
/// seeds were green. Returns 1 if a seed was red, or if faults were expected but none occurred. Returns 2 after other
/// errors, such as an invalid plan file. Precondition: `all` is not empty.
[[nodiscard]] int run_scenarios(int count, char** arguments, const std::vector<scenario>& all);

} // namespace phoenix::net::sim
