// The red (failed) seeds of a run, grouped by failure. The seed with the fewest events represents its group.
#pragma once

#include <phoenix/net/sim/runner/detail/seed_runner.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::net::sim::detail {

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
