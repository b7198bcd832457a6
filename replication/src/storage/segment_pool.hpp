// The segment files of a journal: those with records, and free ones for later records.
//
//   segment_pool segments(loop, folder, options, before, first, length, [] { ... });
//   children.spawn(segments.run());
//   auto next = co_await segments.enter(bytes, number);         // the records from this number on go to this file
//   segments.forget_before(number);                             // and earlier records are no longer needed
//
// Use it only on the loop's thread.
#pragma once

#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/journal_reader.hpp>
#include <phoenix/replication/options.hpp>

#include "storage/length_file.hpp"

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

class segment_pool {
public:
    /// Takes over the files that read_journal() has found. `first` is the number of the first old record that the
    /// journal appends again. `owner` and `length` must outlive the pool. `changed` is called when is_full() may have
    /// changed. Throws errc::invalid_options.
    segment_pool(net::loop& owner, std::string folder, const journal_options& options,
                 const journal_content& before, std::uint64_t first, length_file& length,
                 std::function<void()> changed);

    segment_pool(const segment_pool&) = delete;
    segment_pool& operator=(const segment_pool&) = delete;
    ~segment_pool() = default;

    /// Allocates free files, and deletes those that are no longer needed, until the task is cancelled.
    [[nodiscard]] net::task<> run();

    /// The size that the journal should plan for its next segment, in bytes.
    [[nodiscard]] std::uint64_t next_bytes() const noexcept { return next_bytes_; }

    /// Must be called when the journal has filled a segment, with the size of its unwritten records. New files are then
    /// twice as large, up to the full size. next_bytes() follows once the smaller files are used up, so that the
    /// journal need not wait for an allocation.
    void grow(std::uint64_t backlog_bytes) noexcept;

    /// See journal::limit_segment_growth().
    void limit_growth(std::uint64_t bytes) noexcept { growth_limit_ = bytes; }

    /// True if the reserved file can take unwritten records of this size.
    [[nodiscard]] bool fits_reserve(std::uint64_t bytes) const noexcept {
        return bytes < segment_bytes_ / 2 && (next_bytes_ == segment_bytes_ || spares(next_bytes_) > 0);
    }

    /// Waits for a free file of at least `bytes` bytes, and takes it for the records from number `first` on. Returns
    /// its path; nothing if interrupt() is called while it waits.
    [[nodiscard]] net::task<std::optional<std::string>> enter(std::uint64_t bytes, std::uint64_t first);

    /// Must be called when the journal drops records. Makes a waiting enter() return. If the journal was copying
    /// records from old files, those files stay in use, since the copies may be lost.
    void interrupt();

    /// Must be called after a failed write or sync of the last file, which is then never reused.
    void note_failure() noexcept;

    /// Must be called when all records up to number `last` are durable.
    void note_durable(std::uint64_t last);

    /// Releases the files that contain only records before this number.
    void forget_before(std::uint64_t number);

    /// True if allocation fails and no suitable file is free: either at most the reserved file is left, or enter() is
    /// waiting for a file that is larger than a normal segment.
    [[nodiscard]] bool is_full() const noexcept {
        return is_full_ && (spares(segment_bytes_) <= 1 || spare_bytes_ > segment_bytes_);
    }

    /// Sets whether enter() may take the reserved file.
    void use_reserve(bool may) noexcept;

    /// The files with records, in the order of the records.
    [[nodiscard]] const std::deque<journal_file>& used() const noexcept { return used_; }

    /// Size of the files with records, in bytes.
    [[nodiscard]] std::uint64_t bytes() const noexcept;

private:
    /// Returns the largest regular size that is at most `bytes`, or the smallest one.
    [[nodiscard]] std::uint64_t regular_size(std::uint64_t bytes) const noexcept;
    [[nodiscard]] std::uint64_t new_file_bytes() const noexcept;
    /// Marks the free files for deletion that are smaller than `segment_bytes_`.
    void drop_small_spares();
    /// Returns the number of free files of at least `bytes` bytes.
    [[nodiscard]] std::size_t spares(std::uint64_t bytes) const noexcept;
    /// True if enter() may take a free file now. While the disk is full, the last free file is reserved.
    [[nodiscard]] bool may_enter(std::uint64_t bytes) const noexcept;
    /// Reuses or deletes a file whose records are no longer needed.
    void release(journal_file&& unneeded);
    /// Releases the files whose records are also in `repeated_.back()`. Each restart copies records to a free file, so
    /// without this step, several restarts on a full disk could use up all free files.
    [[nodiscard]] net::task<> free_duplicates();
    [[nodiscard]] bool lacks_spares() const noexcept;
    /// Allocates files until there are enough free ones.
    [[nodiscard]] net::task<> keep_spares();
    [[nodiscard]] net::task<journal_file> allocate(std::uint64_t bytes);
    [[nodiscard]] net::task<> delete_unwanted();

    net::loop& loop_;
    const std::string folder_;
    const journal_options options_;
    /// The least size of a free file, and the size of the next segment. Both are regular sizes: the first
    /// size times a power of two, or the full size. Invariant: `segment_bytes_ <= next_bytes_`.
    std::uint64_t segment_bytes_ = 0;
    std::uint64_t next_bytes_ = 0;
    std::uint64_t growth_limit_ = options_.segment_bytes;
    bool is_growing_ = false;
    length_file& length_;
    std::function<void()> changed_;

    /// Files with records. The last one is written to.
    std::deque<journal_file> used_;
    std::vector<journal_file> free_;
    /// Files whose records this process appends again. They are released once record `repeated_until_` is durable.
    std::deque<journal_file> repeated_;
    std::uint64_t repeated_until_;
    /// True if free_duplicates() is safe: if a file of `repeated_` begins at or after `repeated_.back().first`, all of
    /// its records are also in `repeated_.back()`.
    bool may_free_duplicates_ = false;
    std::vector<std::string> unwanted_;
    std::uint64_t files_made_;
    /// Size of the free file that enter() needs.
    std::uint64_t spare_bytes_ = 0;
    bool is_full_ = false;
    bool may_use_reserve_ = false;
    bool is_interrupted_ = false;

    /// Set when files were used or released.
    net::event spare_wanted_;
    /// Set when enter() should look for a free file again.
    net::event has_spare_;
};

} // namespace phoenix::replication
