// Reads a journal after a restart.
//
//   const journal_content found = co_await read_journal("/var/lib/tea", snapshot.next_record, visit);
//   journal log(loop, "/var/lib/tea", options, self, found, progressed);    // appends after the last intact record
//
// After a process crash, the last records may exist only in the page cache. The journal appends them again, because a
// sync alone might not write them if an earlier sync failed. After a power failure, the last records may be incomplete:
// the journal then ends before the first incomplete one. Anything that is missing below the journal's recorded length is
// damage, and so is any record that a later one calls durable. Damage is reported, and the later records are still
// visited.
#pragma once

#include <phoenix/net/file.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/storage/segment.hpp>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

/// Tells the two journals on one disk apart. Each series has its own range of generations. So if the disk writes a
/// record to a file of the other journal, the record counts as damage there, although its checksums are right.
enum class journal_series : std::uint8_t { first, second };

/// A file of a journal.
struct journal_file {
    std::string path;
    std::uint64_t bytes = 0;
    /// The number of its first record; 0 if none of its records is needed.
    std::uint64_t first = 0;
    /// True if a write or sync has failed, or if the file is damaged. Such a file is deleted, not reused.
    bool has_failed = false;
};

/// A copy of a record.
struct kept_record {
    record_kind kind = {};
    std::vector<std::byte> payload;
};

/// The content of the file `length` beside the segments.
struct journal_length {
    /// The segment of this generation has had all of its records up to this number on the disk.
    std::uint64_t durable = 0;
    std::uint32_t generation = 0;
    /// True if the journal's user has written a file that says from which record on the journal is needed.
    bool has_start_file = false;
    /// The paths and the first records of the segments that were in use, in the order of the records.
    std::vector<journal_file> segments = {};
    /// Increases with each write of a copy.
    std::uint64_t sequence = 0;
    /// The copy whose last write may not have been completed.
    unsigned doubtful_copy = 0;
};

struct journal_content {
    /// Empty if the file is missing or unreadable. That is damage, unless the journal has no other file, either.
    std::optional<journal_length> length;
    /// Files with records, in the order of the records.
    std::vector<journal_file> used;
    /// Files that can be reused.
    std::vector<journal_file> free;
    /// Files whose records were copied to the last file of `used`. They can be reused once the copy is durable.
    std::vector<journal_file> repeated;
    /// The number of the next record.
    std::uint64_t next = 1;
    /// All records up to this number are known to be durable.
    std::uint64_t durable = 0;
    /// The records that may exist only in the page cache. Unless the last segment is nearly full, all its records are
    /// included, too. The journal appends these records again, under their old numbers, and then reuses their segments.
    /// Frequent restarts therefore need no additional space.
    std::vector<kept_record> tail;
    /// False if records are missing within the tail. The journal then gives the tail new numbers.
    /// read_journal() returns such a tail as a single record, so that a torn write leaves no partial copy.
    bool is_tail_contiguous = true;
    /// True if an interruption of the journal has left a gap just before the tail.
    bool does_tail_follow_gap = false;
    /// The latest generation, and at least the first one of the journal's series.
    std::uint32_t generation = 0;
    /// The last process that wrote the journal; all fields are 0 if there was none.
    journal_owner owner;
    /// Records that were durable, but cannot be read.
    std::vector<record_range> damaged;
    /// The paths of the files that are damaged or missing, with commas between them; empty if `damaged` is.
    std::string damaged_files;
    /// True if records are missing because the journal was interrupted.
    bool has_gap = false;
};

/// True for the names of segment files.
[[nodiscard]] bool is_segment_name(std::string_view name) noexcept;

/// Writes zeros to a new segment file, and makes them durable.
[[nodiscard]] net::task<> allocate_segment(net::file& to, std::uint64_t bytes);

/// Returns the highest number in the names of the segment files; 0 if there are none.
[[nodiscard]] std::uint64_t last_segment_number(const journal_content& found) noexcept;

/// Calls visit(record) for each record from number `from` on, in order. The record is valid until visit() returns.
/// After a gap and a restart, it visits the last records a second time, in order and with the same numbers.
/// The visits count as background work (net/background.hpp), so the task pauses between them. Throws the errors of net::file,
/// and errc::unsupported_format.
[[nodiscard]] net::task<journal_content> read_journal(std::string folder, std::uint64_t from,
                                                      std::function<void(const record&)> visit,
                                                      journal_series series = journal_series::first);

} // namespace phoenix::replication
