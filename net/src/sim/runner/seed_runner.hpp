// Runs many seeds of a scenario in worker processes, so that a crash or a hang is reported like any other failure.
#pragma once

#include <phoenix/net/sim/scenario.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace phoenix::net::sim::detail {

struct seed_range {
    std::uint64_t first = 1;
    std::uint64_t last = 1;
};

struct seed_result {
    std::uint64_t seed = 0;
    /// Empty if the seed is green (passed).
    std::string failure;
    /// The seed took longer than runner_options::seed_time_max.
    bool is_endless = false;
    /// Empty if the process died.
    outcome found;
};

struct runner_options {
    run_options run;
    unsigned jobs = 1;
    /// A seed that takes longer is red (failed).
    std::chrono::seconds seed_time_max{60};
    /// Runs each green seed a second time, and requires equal traces.
    bool twice = false;
};

/// Calls callback(result) whenever a seed ends. Returns after the last seed, or when callback() returns false.
void run_seeds(const scenario& what, seed_range seeds, const runner_options& options,
               const std::function<bool(const seed_result&)>& callback);

/// Runs one seed in this process. Repeats the run if runner_options::twice is set and the first run is green. A run
/// without operations is red.
[[nodiscard]] outcome run_seed(const scenario& what, const runner_options& options);

/// The red (failed) seeds of a run, grouped by failure. The seed with the fewest events represents its group.
class red_seeds {
public:
    /// Seeds whose failures differ only in numbers, such as "node 2 lacks key 7" and "node 1 lacks key 12".
    struct kind {
        std::uint64_t count = 0;
        seed_result shortest;
    };

    void add(const seed_result& one);

    /// Returns the groups, the largest first. In a tie, the group with the shortest journal comes first.
    [[nodiscard]] std::vector<kind> kinds() const;

private:
    std::map<std::string, kind> kinds_;
};

} // namespace phoenix::net::sim::detail
