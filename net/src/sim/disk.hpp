// The disk of a simulated machine. Files outlive processes, but a power loss may destroy unsynchronized changes.
//
//   sim::disk its(seed);                          // for the disk of a node, see world::change_disk
//   sim::disk_plan bad;
//   bad.sync_error_rate = 1'000'000;
//   its.behave(bad);                              // from now on, every synchronization fails
//   ...
//   BOOST_TEST(its.counted().sync_errors > 0U);
//
// Operations take effect immediately; sim_files.hpp adds their duration. A failed operation returns a negative errno.
// Permissions are not modelled, but a file that was opened for reading only cannot be changed.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/sim/random.hpp>
#include <phoenix/net/sim/world.hpp>
#include <phoenix/net/time.hpp>

#include "sim/disk_names.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::net::sim {

class disk {
public:
    /// Throws std::system_error(errc::invalid_options).
    explicit disk(std::uint64_t seed, const disk_plan& options = {});
    disk(const disk&) = delete;
    disk& operator=(const disk&) = delete;

    /// Changes speed, capacity and faults, but keeps the content. Throws std::system_error(errc::invalid_options).
    void behave(const disk_plan& options);

    /// Prevents further faults, and removes the capacity limit. Does not end a stall or repair damaged content.
    void calm() noexcept;

    [[nodiscard]] const disk_statistics& counted() const noexcept { return counted_; }

    /// May discard unsynchronized changes (disk_file.hpp, disk_names.hpp).
    void lose_power();

    /// See the functions list_files() and damage_file() of `world`.
    [[nodiscard]] std::vector<stored_file> list_files(const std::string& directory);
    void inflict(const file_damage& damage);

    // --- Operations.

    /// An open file or directory. A file exists as long as it has a name or is open.
    struct descriptor {
        disk_entry what;
        bool is_writable = false;
        /// Value of disk_file::failed_syncs() when this descriptor was opened or last synchronized. If
        /// failed_syncs() has grown since then, the next synchronization returns EIO.
        std::uint64_t failures_reported = 0;
    };

    [[nodiscard]] int open(std::string_view path, const file_options& options, descriptor& opened);
    [[nodiscard]] int read(const descriptor& from, std::uint64_t offset, std::span<std::byte> out);
    [[nodiscard]] int write(const descriptor& into, std::uint64_t offset, std::span<const std::byte> data);
    /// Synchronizes the file or directory: its changes up to and including number `until` become durable.
    [[nodiscard]] int sync(descriptor& which, change_number until);
    [[nodiscard]] int size(const descriptor& of, std::uint64_t& bytes) const;
    [[nodiscard]] int resize(const descriptor& which, std::uint64_t bytes);
    [[nodiscard]] int preallocate(const descriptor& which, std::uint64_t offset, std::uint64_t bytes);
    [[nodiscard]] int rename(std::string_view from, std::string_view to);
    [[nodiscard]] int remove(std::string_view path);
    [[nodiscard]] int make_directory(std::string_view path);
    [[nodiscard]] int open_directory(std::string_view path, descriptor& opened);
    [[nodiscard]] int list(std::string_view path, std::vector<std::string>& names);

    [[nodiscard]] change_number last_change() const noexcept { return changes_; }

    // --- Shortages.

    /// The resources that an operation uses.
    struct needs {
        bool descriptor = false;
        bool space = false;
    };

    /// See world::cause_shortage().
    void expect(const shortage& lack) noexcept;
    /// Called before each operation. Returns its error if a shortage prevents it, and 0 otherwise.
    [[nodiscard]] int meet_shortage(monotonic_time now, needs of);
    /// Drops unsynchronized data of a file, whose synchronization has met a shortage.
    void fail_sync(descriptor& which);

    // --- Timing, used by sim_files.

    /// Returns how long an operation waits before it begins.
    [[nodiscard]] nanoseconds draw_wait();
    /// Returns the duration of an operation that has begun.
    [[nodiscard]] nanoseconds draw_time(bool makes_durable);

    /// End of the current stall. No operation begins or ends before this time.
    [[nodiscard]] monotonic_time stands_until() const noexcept { return stands_until_; }

    /// Stalls the disk for `time`.
    void stand(monotonic_time now, nanoseconds time) noexcept;
    /// Called when an operation begins. May stall the disk.
    void may_stand(monotonic_time now);
    [[nodiscard]] bool may_interrupt();

    /// Returns how many bytes a read or write transfers: normally `most`, but fewer with the probability `short_rate`.
    [[nodiscard]] std::size_t part_of(std::size_t most, std::uint32_t short_rate);

    [[nodiscard]] std::uint64_t draw() noexcept { return random_.next(); }

private:
    [[nodiscard]] bool strikes(std::uint32_t rate, std::uint64_t& count);
    /// Returns an error if a fault or a full disk prevents an operation on names, and 0 otherwise.
    [[nodiscard]] int refuse_name(bool is_new);
    [[nodiscard]] bool misdirect(disk_file& meant, std::uint64_t offset, std::span<const std::byte> data);
    void corrupt(disk_file& file, std::uint64_t offset, std::size_t bytes);
    [[nodiscard]] nanoseconds up_to(nanoseconds most);

    disk_plan plan_;
    random_source random_;
    bool is_calm_ = false;
    disk_statistics counted_;
    std::shared_ptr<disk_room> room_ = std::make_shared<disk_room>();
    disk_names names_;
    change_number changes_ = 0;
    monotonic_time stands_until_ = monotonic_time::min();
    /// The present or the next shortage, and its end once it has begun.
    std::optional<shortage> shortage_;
    std::optional<monotonic_time> shortage_ends_;
};

} // namespace phoenix::net::sim
