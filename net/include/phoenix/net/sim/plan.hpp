// The settings of a simulated world: delays, limits and faults.
//
//   const sim::plan settings = sim::plan::drawn_from(seed, 60s);      // random delays and faults
//   sim::world all(seed, settings);
//   all.run_for(60s);
//   all.calm();                                                       // ends the random faults
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::net::sim {

// --- Disks: speed, capacity and faults.

/// Each rate is a probability per operation, in millionths.
struct disk_plan {
    /// Duration of an operation, and of a synchronization (fdatasync). The defaults fit a good NVMe disk.
    nanoseconds operation = std::chrono::microseconds(20);
    nanoseconds sync = std::chrono::microseconds(200);
    /// Longest wait before an operation begins.
    nanoseconds jitter = std::chrono::microseconds(20);
    /// With the probability `tail_rate`, an operation takes up to `tail` longer.
    nanoseconds tail = std::chrono::milliseconds(5);
    std::uint32_t tail_rate = 1'000;

    /// With the probability `stall_rate`, an operation stalls the whole disk for up to `stall`.
    std::uint32_t stall_rate = 0;
    nanoseconds stall = std::chrono::seconds(1);

    /// Capacity for files, rounded up to sectors of 512 bytes; 0: unlimited. On a full disk, writes and the creation of
    /// files and directories fail with ENOSPC.
    std::uint64_t capacity_bytes = 0;

    /// EINTR: the operation has done nothing.
    std::uint32_t interrupt_rate = 0;
    /// EIO from a read or write. A failed write may have written a part of its data.
    std::uint32_t read_error_rate = 0;
    std::uint32_t write_error_rate = 0;
    /// EIO from operations on names: open, rename, remove, and operations on directories.
    std::uint32_t name_error_rate = 0;
    /// EIO from a synchronization. Some sectors may have been written. As on Linux, the other sectors are marked clean,
    /// so a second synchronization does not write them. These sectors revert to their old content, either immediately
    /// or at the next power loss.
    std::uint32_t sync_error_rate = 0;
    /// Corruption: a read permanently flips one bit in one of its sectors.
    std::uint32_t corrupt_rate = 0;
    /// Misdirection: a write goes to other sectors of its file, or to another file.
    std::uint32_t misdirect_rate = 0;

    /// With the probability `shortage_rate`, an operation begins a shortage of any kind, for up to `shortage`.
    std::uint32_t shortage_rate = 0;
    nanoseconds shortage = std::chrono::seconds(1);
    /// If true, a full disk cannot overwrite data or use preallocated space either, as on btrfs.
    bool is_copy_on_write = false;

    /// Returns a random plan. Most kinds of fault are enabled in half of the plans. A quarter of the plans limit the
    /// capacity. Independently, a quarter of the plans corrupt data. Set `corrupt_rate` and `misdirect_rate` to 0 if a
    /// program need not detect damage.
    [[nodiscard]] static disk_plan drawn_from(std::uint64_t seed);

    /// Throws std::system_error(errc::invalid_options) with the name of the field, its value and the allowed range.
    void validate() const;
};

// --- Rates and durations of random faults.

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

    /// Probabilities that a UDP datagram between two machines is lost, or arrives twice, in millionths. Each datagram
    /// has a delay of its own, so plan::jitter and plan::tail reorder them. A cut or clogged link loses them.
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

// --- The world.

/// The number of a node: 1 for the first that world::add_node() adds, 2 for the second, and so on.
using node_number = std::uint32_t;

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

    /// Draws the delays and faults of a world (fault_plan::drawn_from, disk_plan::drawn_from) for a run of about
    /// `length`.
    [[nodiscard]] static plan drawn_from(std::uint64_t seed, nanoseconds length);

    /// Throws std::system_error(errc::invalid_options) with the name of the field, its value and the allowed range.
    void validate() const;
};

} // namespace phoenix::net::sim
