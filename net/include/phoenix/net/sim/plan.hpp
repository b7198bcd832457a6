// The settings of a simulated world: delays, limits and faults.
#pragma once

#include <phoenix/net/sim/disk_plan.hpp>
#include <phoenix/net/sim/fault_plan.hpp>
#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::net::sim {

/// All rates are in millionths.
struct plan {
    /// A message takes `latency` plus up to `jitter`. With the probability `tail_rate`, it takes up to `tail` longer.
    nanoseconds latency = std::chrono::microseconds(100);
    nanoseconds jitter = std::chrono::microseconds(100);
    nanoseconds tail = std::chrono::milliseconds(20);
    std::uint32_t tail_rate = 1'000;

    nanoseconds loopback_latency = std::chrono::microseconds(10);

    /// Bandwidth of each link in each direction; 0: unlimited.
    std::uint64_t bytes_per_second = 0;

    /// Probability that a read or write transfers fewer bytes than it could.
    std::uint32_t short_rate = 50'000;
    /// Probability that an operation completes later, although it could complete immediately.
    std::uint32_t late_rate = 100'000;

    /// Capacity of a connection in each direction, unless the receiver has set stream_options::receive_buffer_bytes.
    std::size_t connection_bytes = std::size_t{256} * 1024;

    /// Timeout of connect() if the peer does not answer, and the interval between its attempts.
    nanoseconds connect_timeout = std::chrono::seconds(127);
    nanoseconds connect_retry = std::chrono::seconds(1);

    /// How long a kernel retransmits data before the connection fails, and the longest interval between attempts.
    nanoseconds retransmit_timeout = std::chrono::seconds(924);
    nanoseconds retransmit_max = std::chrono::seconds(3);

    /// If this is not 0, an exception from a task crashes the process, which restarts after this time. Otherwise, the
    /// process continues without the task, and node::failure() returns the error.
    nanoseconds restart_after{0};

    disk_plan disk;

    fault_plan faults;

    /// Draws the delays and faults of a world (fault_plan::drawn_from, disk_plan::drawn_from) for a run of about `length`.
    [[nodiscard]] static plan drawn_from(std::uint64_t seed, nanoseconds length);

    /// Throws std::system_error(errc::invalid_options) with the name of the field, its value and the allowed range.
    void validate() const;
};

} // namespace phoenix::net::sim
