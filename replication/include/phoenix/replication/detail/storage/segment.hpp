// The segment files of a journal, and the search for their records after a restart.
//
//   std::vector<std::byte> content = ...;                 // of the file "segment-3"
//   const auto begin = read_segment_begin(content);       // nothing if the segment was never used
//   segment_walk walk(content, *begin, limit);
//   while (const auto next = walk.next()) { ... }
//
// A segment begins with a segment_begin record, followed by consecutive records of the journal's users. Segments are
// reused, so stale records can follow the latest one. Stale records are recognized by their generation.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/storage/record.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

/// The process that writes a journal.
struct journal_owner {
    /// A hash of the cluster's name.
    std::uint64_t cluster = 0;
    node_id node = 0;
    std::uint64_t incarnation = 0;

    friend bool operator==(const journal_owner&, const journal_owner&) = default;
};

/// The first record of a segment.
struct segment_begin {
    /// The number of the first record that follows.
    std::uint64_t first = 0;
    /// In earlier segments, records from this number on are ignored, since writing them was interrupted. The number
    /// exceeds `first` if this segment begins with copies of records; an earlier process may not have synced the
    /// originals.
    std::uint64_t replaces_from = 0;
    /// All records up to this number are durable in earlier segments.
    std::uint64_t durable = 0;
    /// Increases with each new segment.
    std::uint32_t generation = 0;
    journal_owner owner = {};
    /// True if records before this segment are missing because the journal was interrupted.
    bool follows_gap = false;
};

void append_segment_begin(std::vector<std::byte>& to, const segment_begin& begin);

/// Size of the record that append_segment_begin() writes.
inline constexpr std::size_t segment_begin_bytes = record_bytes(56);

/// Returns nothing if the segment does not begin with an intact record. Throws errc::unsupported_format if the
/// segment has an older or a newer format.
[[nodiscard]] std::optional<segment_begin> read_segment_begin(std::span<const std::byte> segment);

/// A range of record numbers.
struct record_range {
    std::uint64_t first = 0;
    std::uint64_t last = 0;

    friend bool operator==(const record_range&, const record_range&) = default;
};

/// Finds the records of a segment.
class segment_walk {
public:
    /// Expects the records numbered from `begin.first` up to, but not including, `limit`. All records up to number
    /// `durable` are known to be durable, so any of them that cannot be read is damaged.
    segment_walk(std::span<const std::byte> segment, const segment_begin& begin,
                 std::uint64_t limit = no_limit, std::uint64_t durable = 0) noexcept
        : segment_(segment), generation_(begin.generation), expected_(begin.first), limit_(limit),
          durable_(durable) {}

    static constexpr std::uint64_t no_limit = std::numeric_limits<std::uint64_t>::max();

    /// Returns the next intact record. Returns nothing at the end, or on reaching a record whose write was interrupted.
    [[nodiscard]] std::optional<record> next();

    /// The number of the record that next() expects.
    [[nodiscard]] std::uint64_t expected() const noexcept { return expected_; }

    /// Records that were durable, but cannot be read.
    [[nodiscard]] const std::vector<record_range>& damaged() const noexcept { return damaged_; }

private:
    struct found_record {
        record content;
        std::size_t at;
    };

    /// Returns the record at this position; nothing if it is damaged or stale.
    [[nodiscard]] std::optional<record> read(std::size_t at) const noexcept;
    /// Returns the first record after the current position that is neither damaged nor stale.
    [[nodiscard]] std::optional<found_record> find_later() const noexcept;
    /// True if the expected record was durable.
    [[nodiscard]] bool was_durable() const noexcept;

    std::span<const std::byte> segment_;
    std::uint32_t generation_;
    std::size_t at_ = segment_begin_bytes;
    std::uint64_t expected_;
    std::uint64_t limit_;
    std::uint64_t durable_;
    std::vector<record_range> damaged_;
};

/// Returns an offset from which the segment contains only zeros, so that no record begins there.
[[nodiscard]] std::size_t end_of_records(std::span<const std::byte> segment) noexcept;

} // namespace phoenix::replication
