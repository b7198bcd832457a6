// Slices let a node send, save and hash a large state a little at a time, while the state keeps changing.
//
//   for (slice_cursor at(slice_purpose::transfer); !at.is_done;) {
//       theirs.join(mine.slice(at));        // `mine` may change between two calls
//   }
#pragma once

#include <phoenix/crdt/detail/dot_walk.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace phoenix::crdt {

/// A built-in collection is large if it has more entries than this.
inline constexpr std::size_t unsliced_entries_max = 4096;

enum class slice_purpose : std::uint8_t {
    /// Each slice is a delta, and contains nothing that the state lacks. The join of all slices contains the state as it
    /// was before the first. The state may change between slices, but the slices must end even if it keeps growing.
    /// A node shows the slices only together.
    transfer,
    /// The slices together show all content (write_content() in lattice.hpp), which does not change meanwhile. States
    /// with equal content must agree on is_large(), on the number of slices, and on the content of each.
    /// A hash table has no fixed order, so it passes its entries to slice_cursor::add_entry() instead. Of the slices
    /// of such a scan, only the last is hashed.
    hash,
    /// A single slice, which has the same effect as the whole state when passed as `stable` to collect() and forget()
    /// (gc.hpp). It is never joined.
    collect,
};

/// The position of one pass over a state. It holds no references into the state.
struct slice_cursor {
    static constexpr std::size_t first_count = 16;

    explicit slice_cursor(slice_purpose wanted) noexcept : purpose(wanted) {}

    /// Adjusts `count`, given the encoded size of the last slice. Hashes depend on this rule.
    void adapt(std::size_t bytes) noexcept;

    /// True if a wrapper must copy its small members into the slice that it has just taken from its collection.
    /// A transfer has them only in the last slice, so that the receiver can drop the others if it has their entries.
    [[nodiscard]] bool needs_small_members() const noexcept {
        return is_done || purpose != slice_purpose::transfer;
    }

    /// Moves to the beginning of the next part, in a state that consists of several collections.
    void next_part();

    /// Advances over a causal state (causal.hpp), and returns the dots of the next slice.
    [[nodiscard]] detail::dot_walk::step next_dots(const causal_context& context,
                                                   const detail::dot_source& store);

    /// Advances over a table that has size() and scan(), as or_set does, and calls visit(entry) for the next slice.
    template <class Table, class Visitor>
    void scan(const Table& table, Visitor&& visit) {
        scan_position = table.scan(scan_position, scan_count(table.size()), visit);
        is_done = scan_position == 0;
    }

    /// Adds an entry with these members to the hash. The order of the entries of one scan does not matter.
    template <class... Member>
    void add_entry(const Member&... members) {
        byte_writer out;
        (..., write_value(out, members));
        entries.push_back(out.take());
    }

    slice_purpose purpose;
    /// The number of entries that the next slice should have.
    std::size_t count = first_count;
    /// Set by the call of slice() that returns the last slice.
    bool is_done = false;
    std::size_t part = 0;
    /// The position in a collection that is sorted by key, and a limit for the rest of the pass. The type may use
    /// both as it likes.
    std::string key;
    std::size_t entries_left = 0;
    /// The position in a causal type.
    detail::dot_walk dots;
    /// The position in a hash table; 0 unless a scan is under way.
    std::uint64_t scan_position = 0;
    /// The encoded entries that the caller of slice() has yet to hash and remove.
    std::vector<std::vector<std::byte>> entries;

private:
    [[nodiscard]] std::size_t scan_count(std::size_t size) noexcept;

    /// The size of the table when the scan began, or 1 if it was empty.
    std::size_t scanned_size_ = 1;
};

/// `is_large(purpose)` is quick, and is true if the state is to be handled in slices. It is false for purposes
/// that the type does not support. `slice(cursor)` returns the next slice, and advances the cursor. It must go on
/// working if the state is no longer large.
template <class T>
concept sliceable = delta_crdt<T> && requires(const T& value, slice_cursor& cursor) {
    { value.is_large(cursor.purpose) } -> std::same_as<bool>;
    { value.slice(cursor) } -> std::same_as<T>;
};

} // namespace phoenix::crdt
