// Batches: many deltas in one frame, stored in columns. A batch is verified once, and then read in place.
//
//   entries_writer writer(bounds);
//   if (writer.fits(key.size(), delta.size()))
//       writer.add(type, key, delta);
//   const frame sent = writer.finish(batch_head{.origin = here, .first = 7, .last = 7, .latest = now});
//
//   const batch_view batch = batch_view::read(received.payload(), bounds);
//   for (const entry& each : batch.entries())
//       store.join(each.type, each.key, each.delta);
//
// A batch contains changes of a single node, its origin, with at most one delta for each object. The origin numbers its
// batches from 1, and other nodes forward them unchanged. State transfers send whole objects in the same format.
// Entries are sorted by type, then by key as unsigned bytes, without duplicates. Reading takes linear time and
// allocates nothing.
#pragma once

#include <phoenix/codec/detail/identity.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include <compare>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <span>
#include <vector>

namespace phoenix::codec {

struct batch_head {
    identity origin = {};
    /// The range of batch numbers. `first` equals `last`, unless the origin merged several batches into this one.
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    /// Not earlier than any timestamp in the deltas.
    stamp latest = {};
    /// The number of the last batch in this atomic batch, or 0 if none. All its batches become visible together.
    std::uint64_t group_last = 0;
    /// The origin's batches up to this one have all its dots up to this counter, and later ones create none of them.
    std::uint64_t last_dot = 0;
    /// True if the deltas may repeat dots of earlier batches.
    bool has_states = false;

    friend bool operator==(const batch_head&, const batch_head&) = default;
};

/// A delta for one object, or a whole object in a state transfer; a view into the payload.
struct entry {
    std::uint64_t type = 0;
    std::span<const std::byte> key = {};
    std::span<const std::byte> delta = {};
};

struct entry_columns {
    std::span<const std::uint64_t> types;
    std::span<const std::uint32_t> type_ends;
    std::span<const std::uint32_t> key_ends;
    std::span<const std::byte> keys;
    std::span<const std::uint32_t> delta_ends;
    std::span<const std::byte> deltas;
};

/// A builder of frames with entries. It reuses its memory for the next frame.
class entries_writer {
public:
    explicit entries_writer(const limits& bounds);

    [[nodiscard]] bool fits(std::size_t key_bytes, std::size_t delta_bytes) const noexcept;

    /// Returns true if there is room for `entries` more entries, whose keys and deltas have these total sizes. Does not
    /// check the length of each key.
    [[nodiscard]] bool has_room(std::size_t entries, std::size_t key_bytes,
                                std::size_t delta_bytes) const noexcept;

    /// Copies `key` and `delta`. Precondition: the entry fits, and sorts after the previous one.
    void add(std::uint64_t type, std::span<const std::byte> key, std::span<const std::byte> delta);

    [[nodiscard]] std::size_t size() const noexcept { return keys_.ends.size(); }

    [[nodiscard]] bool empty() const noexcept { return keys_.ends.empty(); }

    /// Returns an upper bound of the payload's size.
    [[nodiscard]] std::size_t bytes() const noexcept;

    [[nodiscard]] const limits& bounds() const noexcept { return bounds_; }

    void clear() noexcept;

    /// Returns a batch frame and clears the writer. Throws errc::malformed_message for an invalid head. The caller
    /// must leave room for `restored` and `blocks` (see batch_view).
    [[nodiscard]] frame finish(const batch_head& head, std::span<const vector_entry> restored = {},
                               std::span<const vector_entry> blocks = {});

    /// Returns a `transfer_objects` frame and clears the writer.
    [[nodiscard]] frame finish(std::uint64_t transfer, std::uint64_t sequence);

private:
    /// A column of byte strings. Unlike std::vector::insert(), append() takes little more time than its copy.
    struct string_column {
        void append(std::span<const std::byte> added);
        void clear() noexcept;

        std::vector<std::uint32_t> ends;
        /// Only the first `size` bytes are in use.
        std::vector<std::byte> room;
        std::size_t size = 0;
    };

    [[nodiscard]] entry_columns columns() const noexcept;

    limits bounds_;
    std::vector<std::uint64_t> types_;
    std::vector<std::uint32_t> type_ends_;
    string_column keys_;
    string_column deltas_;
};

/// A forward range of entries; a view into the payload.
class entries_view {
public:
    class iterator {
    public:
        using iterator_concept = std::forward_iterator_tag;
        using iterator_category = std::input_iterator_tag; // operator* returns a value, not a reference
        using value_type = entry;
        using difference_type = std::ptrdiff_t;
        using reference = entry;
        using pointer = void;

        iterator() = default;

        [[nodiscard]] entry operator*() const noexcept { return columns_->at(index_, run_); }

        iterator& operator++() noexcept {
            ++index_;
            run_ += index_ == columns_->columns_.type_ends[run_] ? 1 : 0;
            return *this;
        }

        iterator operator++(int) noexcept {
            const iterator before = *this;
            ++*this;
            return before;
        }

        friend bool operator==(const iterator& a, const iterator& b) noexcept { return a.index_ == b.index_; }

    private:
        friend class entries_view;

        iterator(const entries_view& columns, std::size_t index) noexcept
            : columns_(&columns), index_(index) {}

        const entries_view* columns_ = nullptr;
        std::size_t index_ = 0;
        std::size_t run_ = 0;
    };

    entries_view() = default;

    [[nodiscard]] std::size_t size() const noexcept { return columns_.key_ends.size(); }

    [[nodiscard]] bool empty() const noexcept { return columns_.key_ends.empty(); }

    /// The total size of all keys and deltas.
    [[nodiscard]] std::size_t content_bytes() const noexcept {
        return columns_.keys.size() + columns_.deltas.size();
    }

    /// Takes time logarithmic in the number of types. Precondition: `index < size()`.
    [[nodiscard]] entry operator[](std::size_t index) const noexcept;

    /// The end of each run of entries with the same type. No run is empty.
    [[nodiscard]] std::span<const std::uint32_t> type_ends() const noexcept { return columns_.type_ends; }

    /// The iterator is valid until the view is moved or destroyed.
    [[nodiscard]] iterator begin() const noexcept { return {*this, 0}; }

    [[nodiscard]] iterator end() const noexcept { return {*this, size()}; }

private:
    friend class batch_view;
    friend class transfer_objects_view;

    explicit entries_view(const entry_columns& columns) noexcept : columns_(columns) {}

    [[nodiscard]] entry at(std::size_t index, std::size_t run) const noexcept {
        const std::size_t key_from = index == 0 ? 0 : columns_.key_ends[index - 1];
        const std::size_t delta_from = index == 0 ? 0 : columns_.delta_ends[index - 1];
        return {.type = columns_.types[run],
                .key = columns_.keys.subspan(key_from, columns_.key_ends[index] - key_from),
                .delta = columns_.deltas.subspan(delta_from, columns_.delta_ends[index] - delta_from)};
    }

    entry_columns columns_;
};

/// A verified batch; a view into the payload.
class batch_view {
public:
    static constexpr frame_kind kind = frame_kind::batch;

    /// Verifies a payload, which must be aligned to 8 bytes and outlive the view. Throws std::system_error
    /// (errc::malformed_message or errc::limit_exceeded), whose message names the invalid field.
    [[nodiscard]] static batch_view read(std::span<const std::byte> payload, const limits& bounds);

    [[nodiscard]] const batch_head& head() const noexcept { return head_; }

    [[nodiscard]] const entries_view& entries() const noexcept { return entries_; }

    /// The dots of a backup that the origin's earlier batches have restored. Usually empty.
    [[nodiscard]] std::span<const vector_entry> restored() const noexcept { return restored_; }

    /// The batches with blocks of which the origin's next batches bring only a part. Usually empty.
    [[nodiscard]] std::span<const vector_entry> blocks() const noexcept { return blocks_; }

private:
    batch_view() = default;

    batch_head head_;
    std::span<const vector_entry> restored_;
    std::span<const vector_entry> blocks_;
    entries_view entries_;
};

/// Verified objects of a state transfer; a view into the payload.
class transfer_objects_view {
public:
    static constexpr frame_kind kind = frame_kind::transfer_objects;

    /// Like batch_view::read().
    [[nodiscard]] static transfer_objects_view read(std::span<const std::byte> payload, const limits& bounds);

    [[nodiscard]] std::uint64_t transfer() const noexcept { return transfer_; }

    /// Position among the `transfer_objects` and `transfer_part` frames of the transfer, from 0.
    [[nodiscard]] std::uint64_t sequence() const noexcept { return sequence_; }

    [[nodiscard]] const entries_view& entries() const noexcept { return entries_; }

private:
    transfer_objects_view() = default;

    std::uint64_t transfer_ = 0;
    std::uint64_t sequence_ = 0;
    entries_view entries_;
};

} // namespace phoenix::codec
