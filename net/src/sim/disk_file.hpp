// The content of one file on a simulated disk: the current content, and the versions that a power loss could restore.
//
// Each sector keeps the version that is on the disk, and all newer versions. A kernel writes sectors back in any order,
// at any time. After a power loss, each sector may have any of its versions, and a large write may be torn.
//
// Changes of the size become durable in order, as in a journaling file system. After a power loss, the file has one of
// the sizes that it has had since the last synchronization. If a write extended the file, the file may also end at a
// page boundary between the old and the new size. A truncation survives completely or not at all. If the truncation is
// lost, later writes to the truncated range are lost, too. If a file grows after a truncation or a power loss, the
// added bytes read as zeros.
//
// To bound memory, versions beyond a limit are forgotten, and the oldest truncations become durable early.
#pragma once

#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <vector>

namespace phoenix::net::sim {

/// The unit that a disk writes atomically.
inline constexpr std::uint64_t sector_bytes = 512;

/// Number of a change to a disk, from 1.
using change_number = std::uint64_t;

/// Space on a disk, in sectors.
struct disk_room {
    /// Capacity; 0: unlimited.
    std::uint64_t all = 0;
    std::uint64_t taken = 0;

    [[nodiscard]] bool has(std::uint64_t more) const noexcept { return all == 0 || taken + more <= all; }
};

/// The part of the unsynchronized changes that survives a power loss.
enum class luck : std::uint8_t { nothing, everything, some };

[[nodiscard]] luck draw_luck(random_source& random) noexcept;

class disk_file {
public:
    explicit disk_file(std::shared_ptr<disk_room> room);
    disk_file(const disk_file&) = delete;
    disk_file& operator=(const disk_file&) = delete;
    ~disk_file();

    [[nodiscard]] std::uint64_t size() const noexcept { return sizes_.back().bytes; }

    /// Returns the size without the zeros at the end.
    [[nodiscard]] std::uint64_t used_bytes() const noexcept;

    /// Precondition: the range is within the size.
    void read(std::uint64_t offset, std::span<std::byte> out) const;

    /// Returns the number of bytes written, which is less than requested if the disk is full.
    [[nodiscard]] std::size_t write(change_number change, std::uint64_t offset,
                                    std::span<const std::byte> data);

    void resize(change_number change, std::uint64_t bytes);

    /// Reserves space and extends the file to the end of the range. If the disk is too full, reserves only the part
    /// that fits, as ext4 does, and returns false. Precondition: `bytes > 0`.
    [[nodiscard]] bool reserve(change_number change, std::uint64_t offset, std::uint64_t bytes);

    /// Makes all changes up to `until` durable, except those that a failed synchronization has dropped.
    void sync(change_number until);
    /// Simulates a failed synchronization (disk_plan::sync_error_rate).
    void fail_sync(change_number until, random_source& random, disk_statistics& counted);

    [[nodiscard]] std::uint64_t failed_syncs() const noexcept { return failed_syncs_; }

    void lose_power(random_source& random, disk_statistics& counted);

    // --- Faults of the disk.

    /// Returns false, and does nothing, if the sector has no data on the disk or has newer data in memory.
    [[nodiscard]] bool flip_bit(std::uint64_t sector, std::uint64_t bit);
    /// Overwrites data on the disk and in memory. Precondition: the range is within the size.
    void overwrite(std::uint64_t offset, std::span<const std::byte> data);

private:
    struct version {
        /// The change that made this version. If versions were merged to save memory, the earliest of their changes.
        change_number change = 0;
        /// The sector has no data. It reads as zeros and takes no space.
        bool is_hole = true;
        /// True if a truncation made this version. A power loss keeps or undoes it together with the new size.
        bool is_cut = false;
        /// Marked clean by a failed synchronization: readable, but not written to disk until the sector changes again.
        bool is_dropped = false;
        std::array<std::byte, sector_bytes> data{};
    };

    using sector = std::vector<version>;

    struct known_size {
        /// The change that set this size; see version::change.
        change_number change = 0;
        std::uint64_t bytes = 0;
        bool is_cut = false;
        /// True if a write extended the file to this size. After a power loss, the file may end within that write.
        bool is_written = false;
    };

    /// The sectors from `first` to `end - 1`.
    struct range {
        std::uint64_t first;
        std::uint64_t end;
    };

    [[nodiscard]] sector& at(std::uint64_t number);
    /// Appends a copy of the newest version and returns it. If the newest version was dropped, reuses it instead.
    [[nodiscard]] version& add_version(std::uint64_t number, sector& versions, change_number change);
    void add_size(known_size next);
    void settle_size(change_number until);
    [[nodiscard]] bool is_reserved(std::uint64_t number) const noexcept;
    /// True if the range is reserved and within the size, and has never held anything but zeros.
    [[nodiscard]] bool is_untouched(std::uint64_t offset, std::uint64_t bytes) const noexcept;
    [[nodiscard]] std::vector<range> reserved_with(range wanted) const;
    /// Returns the number of sectors occupied by the current content and the ranges in `reserved`.
    [[nodiscard]] std::uint64_t count_room(std::span<const range> reserved) const;
    /// Releases the reserved space beyond the end of the file.
    void give_reserved_back();
    void take_room_anew();
    [[nodiscard]] known_size draw_size(luck drawn, random_source& random) const;

    const std::shared_ptr<disk_room> room_;
    std::uint64_t taken_ = 0;
    /// The versions of each sector: the first is on the disk, the last is current. A missing sector is a hole.
    std::map<std::uint64_t, sector> sectors_;
    std::vector<known_size> sizes_{known_size()};
    /// Sectors with more than one version.
    std::set<std::uint64_t> unsynced_;
    /// Sorted and disjoint.
    std::vector<range> reserved_;
    std::uint64_t failed_syncs_ = 0;
};

} // namespace phoenix::net::sim
