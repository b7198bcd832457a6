// Rates and durations of the random faults in a simulated world.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstdint>

namespace phoenix::net::sim {

/// One kind of random fault.
struct fault_rate {
    /// Average time between two faults; 0: no faults.
    nanoseconds every{0};
    /// Range of the duration of one fault.
    nanoseconds shortest = std::chrono::milliseconds(1);
    nanoseconds longest = std::chrono::seconds(1);
};

/// Random faults. They can strike any node or link until world::calm() is called.
struct fault_plan {
    /// Cuts of all links between two groups of nodes, in both directions.
    fault_rate partitions;
    /// Cuts of one link, in both directions.
    fault_rate cuts;
    /// Cuts of one link, in only one direction.
    fault_rate one_way_cuts;
    /// Delays of everything sent on one link, in one direction.
    fault_rate clogs;

    /// Connection resets. The range of durations is ignored.
    fault_rate resets;
    /// Connections that drop all further packets, without telling either side. The range of durations is ignored.
    fault_rate silences;

    /// Processes killed as if by SIGKILL. The kernel closes the connections. The process restarts when the fault ends.
    fault_rate kills;
    /// Power losses of a machine. Its peers are not notified. The machine starts again when the fault ends.
    fault_rate power_losses;
    /// Maximum number of nodes that are down at the same time because of random faults. If services keep state only in
    /// memory, this must be less than the number of nodes, so that at least one node stays up.
    std::uint32_t down_max = 1;

    /// Suspensions of a process. The kernel of its machine continues.
    fault_rate pauses;
    /// Processes that read late, and only a few bytes at a time.
    fault_rate slow_readers;

    /// Jumps of a wall clock by up to `clock_jump`, forwards or backwards. Each jump first undoes the previous jump of
    /// the same clock, so jumps do not add up. The range of durations is ignored.
    fault_rate clock_jumps;
    nanoseconds clock_jump = std::chrono::seconds(1);
    /// Largest initial error of a wall clock.
    nanoseconds clock_skew{0};
    /// Largest error in the speed of a machine's monotonic clock, in millionths, up to 100'000. Timers then
    /// fire early or late, even after world::calm(). Wall clocks do not drift.
    std::uint32_t clock_drift = 0;

    /// Probability that the lookup of a host name fails temporarily (EAI_AGAIN), in millionths.
    std::uint32_t resolve_error_rate = 0;

    /// Probabilities that a UDP datagram between two machines is lost, or arrives twice, in millionths. Each datagram has
    /// a delay of its own, so plan::jitter and plan::tail reorder them. A cut or clogged link loses them.
    std::uint32_t datagram_loss_rate = 0;
    std::uint32_t datagram_repeat_rate = 0;

    /// Probability that a call site of loop::buggify() is enabled, in millionths. Only at an enabled site can buggify()
    /// return true and make the program take a rare path.
    std::uint32_t buggify_sites = 0;
    /// Probability that a call at an enabled site returns true, in millionths.
    std::uint32_t buggify_rate = 0;

    /// Returns a random plan. Each fault_rate is enabled with a probability of one half, independently of the others
    /// (A. Groce et al., Swarm Testing, 2012). In a run of `length`, each enabled kind of fault strikes 1 to 50 times
    /// on average.
    [[nodiscard]] static fault_plan drawn_from(std::uint64_t seed, nanoseconds length);

    /// Throws std::system_error(errc::invalid_options) with the name of the field, its value and the allowed range.
    void validate() const;
};

} // namespace phoenix::net::sim
