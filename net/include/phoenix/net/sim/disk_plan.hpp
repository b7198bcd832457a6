// The settings of a simulated disk: speed, capacity and faults.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstdint>

namespace phoenix::net::sim {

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

    /// Returns a random plan. Most kinds of fault are enabled in half of the plans. A quarter of the plans limit the
    /// capacity. Independently, a quarter of the plans corrupt data. Set `corrupt_rate` and `misdirect_rate` to 0 if a
    /// program need not detect damage.
    [[nodiscard]] static disk_plan drawn_from(std::uint64_t seed);

    /// Throws std::system_error(errc::invalid_options) with the name of the field, its value and the allowed range.
    void validate() const;
};

} // namespace phoenix::net::sim
