// Divides a large hash table into small ones, called segments, so that growing never moves more than one segment.
//
// A tag is the upper half of a hash. Its highest bits, at most 16, select the segment, so a segment must place its
// entries by other bits. A full segment is split in two. Segments are not merged; each can shrink by itself. Source:
// R. Fagin et al., Extendible Hashing (1979).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace phoenix::crdt::detail {

/// All tags are below this number.
inline constexpr std::uint64_t tags_end = std::uint64_t{1} << 32;

[[nodiscard]] inline std::uint32_t upper_half(std::uint64_t hash) noexcept {
    return static_cast<std::uint32_t>(hash >> 32);
}

/// Segments are split up to this many entries early, each by a different amount. Consecutive integers have such even
/// hashes that all segments would otherwise fill up at the same moment.
inline constexpr std::uint32_t split_spread = 128;

/// Maps tags to the numbers of their segments.
class segment_directory {
public:
    /// True until the first split.
    [[nodiscard]] bool empty() const noexcept { return shift_ == 32; }

    /// Precondition: the directory is not empty.
    [[nodiscard]] std::size_t number_of(std::uint32_t tag) const noexcept {
        return rows_[tag >> shift_].number;
    }

    /// Returns the first tag after the segment of `tag`, or `tags_end`.
    [[nodiscard]] std::uint64_t end_of(std::uint32_t tag) const noexcept;

    /// Returns the bit in which the two halves of the tag's segment differ; 0 if the segment cannot be split.
    [[nodiscard]] std::uint32_t split_bit(std::uint32_t tag) const noexcept;

    /// Reserves memory for split().
    void prepare_split(std::uint32_t tag);

    /// Assigns `number` to the upper half of the tag's segment.
    void split(std::uint32_t tag, std::size_t number);

private:
    struct row {
        std::uint16_t number = 0;
        /// The number of leading bits that all tags of the segment share.
        std::uint16_t depth = 0;
    };

    [[nodiscard]] int depth_of(std::uint32_t tag) const noexcept;

    /// One row for each value of `tag >> shift_`.
    std::vector<row> rows_;
    int shift_ = 32;
};

/// Moving a `Segment` must not throw.
template <class Segment>
class hash_segments {
public:
    [[nodiscard, gnu::always_inline]] Segment& of(std::uint32_t tag) noexcept {
        return is_split() ? all_[directory_.number_of(tag)] : only_;
    }

    [[nodiscard, gnu::always_inline]] const Segment& of(std::uint32_t tag) const noexcept {
        return is_split() ? all_[directory_.number_of(tag)] : only_;
    }

    [[nodiscard]] bool is_split() const noexcept { return !directory_.empty(); }

    [[nodiscard]] const segment_directory& directory() const noexcept { return directory_; }

    [[nodiscard]] Segment* begin() noexcept { return is_split() ? all_.data() : &only_; }

    [[nodiscard]] const Segment* begin() const noexcept { return is_split() ? all_.data() : &only_; }

    [[nodiscard]] Segment* end() noexcept { return begin() + (is_split() ? all_.size() : 1); }

    [[nodiscard]] const Segment* end() const noexcept { return begin() + (is_split() ? all_.size() : 1); }

    /// Reserves memory, so that split() cannot throw. Invalidates references to segments.
    void prepare_split(std::uint32_t tag) {
        if (all_.size() == all_.capacity()) {
            all_.reserve(2 * all_.size() + 2);
        }
        directory_.prepare_split(tag);
    }

    /// Replaces the tag's segment with its two halves; `high` has the tags in which the directory's split_bit() is set.
    /// If this throws, nothing changes.
    void split(std::uint32_t tag, Segment&& low, Segment&& high) {
        prepare_split(tag);
        Segment& old = of(tag);
        directory_.split(tag, std::max<std::size_t>(all_.size(), 1));
        old = std::move(low);
        if (all_.empty()) {
            all_.push_back(std::move(only_));
        }
        all_.push_back(std::move(high));
    }

    /// Frees up to `count` segments; returns false if none was left. Afterwards, the table can only be freed further.
    bool free_some(std::size_t count) noexcept {
        const bool had_any = !all_.empty();
        for (; count > 0 && !all_.empty(); --count) {
            all_.pop_back();
        }
        return had_any;
    }

private:
    segment_directory directory_;
    /// The whole table, until the first split.
    Segment only_;
    std::vector<Segment> all_;
};

/// One call of a scan in the order of tags (see entry_table::scan). The table offers whole segments, and the page
/// selects the entries to visit.
class scan_page {
public:
    scan_page(std::uint64_t cursor, std::size_t count) noexcept
        : cursor_(cursor), end_(cursor), count_(std::max<std::size_t>(count, 1)) {}

    /// Calls offer_all(segment) for as many segments as the page needs.
    template <class Segment, class Offer>
    void fill(const hash_segments<Segment>& segments, Offer&& offer_all) {
        while (end_ < tags_end && items_.size() <= count_) {
            const auto tag = static_cast<std::uint32_t>(end_);
            offer_all(segments.of(tag));
            end_ = segments.directory().end_of(tag);
        }
        is_partial_ = end_ < tags_end;
    }

    void offer(std::uint32_t tag, const void* entry);

    /// Visits the selected entries, and returns the next cursor. Without fill(), all entries must have been offered.
    template <class Entry, class Visitor>
    [[nodiscard]] std::uint64_t finish(Visitor&& visit) {
        const std::uint64_t next = select();
        for (const item& each : items_) {
            visit(*static_cast<const Entry*>(each.entry));
        }
        return next;
    }

private:
    struct item {
        std::uint32_t tag;
        const void* entry;
    };

    [[nodiscard]] std::uint64_t select() noexcept;

    std::uint64_t cursor_;
    /// The first tag after the offered segments.
    std::uint64_t end_;
    std::size_t count_;
    bool is_partial_ = false;
    std::vector<item> items_;
};

} // namespace phoenix::crdt::detail
