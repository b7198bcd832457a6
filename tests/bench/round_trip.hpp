// Shared by the benchmarks of latency: their command line, percentiles, and the round trip of a raw socket.
#pragma once

#include <phoenix/net/time.hpp>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace phoenix::bench {

using steady = std::chrono::steady_clock;

struct latency_options {
    unsigned cpu = 0;
    unsigned far_cpu = 0;
    double seconds = 1;
    std::string only;
};

/// Reads `--cpu N --far-cpu N [--seconds S] [--only WORDS]`. Returns nothing for other words.
[[nodiscard]] std::optional<latency_options> read_latency_options(std::span<char*> words);

struct percentiles {
    percentiles() = default;

    /// `times_us` must not be empty.
    explicit percentiles(std::vector<double> times_us);

    double p50_us = 0;
    double p99_us = 0;
};

[[nodiscard]] inline double microseconds_since(steady::time_point begun) {
    return std::chrono::duration<double, std::micro>(steady::now() - begun).count();
}

/// Waits until another process has stored its port in shared memory, and returns that port.
[[nodiscard]] std::uint16_t wait_for_port(const std::atomic<std::uint16_t>& port);

/// Returns the round trips of `count` messages of 64 bytes between blocking sockets on the two CPUs, with a pause of
/// `interval` before each. Forks, so call it while no net::loop exists.
[[nodiscard]] percentiles raw_round_trip(const latency_options& options, net::nanoseconds interval,
                                         std::size_t count);

} // namespace phoenix::bench
