// Counters of operations and faults on simulated disks.
#pragma once

#include <cstdint>
#include <string>

namespace phoenix::net::sim {

struct disk_statistics {
    std::uint64_t reads = 0;
    std::uint64_t writes = 0;
    std::uint64_t syncs = 0;

    // Faults that affected an operation.
    std::uint64_t stalls = 0;
    std::uint64_t interruptions = 0;
    std::uint64_t read_errors = 0;
    std::uint64_t write_errors = 0;
    std::uint64_t sync_errors = 0;
    std::uint64_t name_errors = 0;
    std::uint64_t corruptions = 0;
    std::uint64_t misdirections = 0;
    /// Operations that failed because the disk was full.
    std::uint64_t full = 0;

    /// Sectors whose new data was dropped by a failed synchronization. Later synchronizations do not write this data.
    std::uint64_t dropped_sectors = 0;

    // Effects of power losses on unsynchronized data. A write is torn if only some of its sectors were kept.
    std::uint64_t kept_sectors = 0;
    std::uint64_t lost_sectors = 0;
    std::uint64_t torn_writes = 0;
    std::uint64_t lost_sizes = 0; ///< files that reverted to an earlier size
    std::uint64_t kept_names = 0;
    std::uint64_t lost_names = 0;

    disk_statistics& operator+=(const disk_statistics& other) noexcept;

    [[nodiscard]] std::uint64_t faults() const noexcept {
        return stalls + interruptions + read_errors + write_errors + sync_errors + name_errors + corruptions +
               misdirections + full;
    }

    /// Describes the faults since the snapshot `before`, as in "sync errors: 1, dropped sectors: 3"; empty if none.
    [[nodiscard]] std::string describe_faults_since(const disk_statistics& before) const;
};

inline disk_statistics& disk_statistics::operator+=(const disk_statistics& other) noexcept {
    reads += other.reads;
    writes += other.writes;
    syncs += other.syncs;
    stalls += other.stalls;
    interruptions += other.interruptions;
    read_errors += other.read_errors;
    write_errors += other.write_errors;
    sync_errors += other.sync_errors;
    name_errors += other.name_errors;
    corruptions += other.corruptions;
    misdirections += other.misdirections;
    full += other.full;
    dropped_sectors += other.dropped_sectors;
    kept_sectors += other.kept_sectors;
    lost_sectors += other.lost_sectors;
    torn_writes += other.torn_writes;
    lost_sizes += other.lost_sizes;
    kept_names += other.kept_names;
    lost_names += other.lost_names;
    return *this;
}

} // namespace phoenix::net::sim
