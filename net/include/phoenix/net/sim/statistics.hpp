// Counters of events and faults in a simulated world.
#pragma once

#include <cstdint>

namespace phoenix::net::sim {

struct statistics {
    std::uint64_t steps = 0;
    std::uint64_t messages = 0;
    std::uint64_t bytes = 0;
    std::uint64_t connections = 0;
    /// Processes that ended because of an exception. This happens only if plan::restart_after is set.
    std::uint64_t crashes = 0;

    // Faults, both random ones and those that the test injected.
    std::uint64_t cuts = 0;
    std::uint64_t clogs = 0;
    std::uint64_t resets = 0;
    std::uint64_t silences = 0;
    std::uint64_t kills = 0;
    std::uint64_t power_losses = 0;
    std::uint64_t pauses = 0;
    std::uint64_t slow_readers = 0;
    std::uint64_t clock_jumps = 0;
    std::uint64_t resolve_errors = 0;
    std::uint64_t lost_datagrams = 0;
    std::uint64_t repeated_datagrams = 0;
    std::uint64_t buggified = 0;

    [[nodiscard]] std::uint64_t faults() const noexcept {
        return cuts + clogs + resets + silences + kills + power_losses + pauses + slow_readers + clock_jumps +
               resolve_errors + lost_datagrams + repeated_datagrams;
    }
};

} // namespace phoenix::net::sim
