// Slices let a node send, save and hash a large state a little at a time, while the state keeps changing.
//
//   for (slice_cursor at(slice_purpose::transfer); !at.is_done;) {
//       theirs.join(mine.slice(at));        // `mine` may change between two calls
//   }
#pragma once

#include <phoenix/crdt/core/dot_walk.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>

namespace phoenix::crdt {

/// A built-in collection is large if it has more entries than this.
inline constexpr std::size_t unsliced_entries_max = 4096;

enum class slice_purpose : std::uint8_t {
    /// Each slice is a delta, and contains nothing that the state lacks. The join of all slices contains the state as it
    /// was before the first. The state may change between slices, but the slices must end even if it keeps growing.
    transfer,
    /// The slices together show all content (write_content() in lattice.hpp), which does not change meanwhile. States
    /// with equal content must agree on is_large(), on the number of slices, and on the content of each.
    hash,
    /// A single slice, which has the same effect as the whole state when passed as `stable` to collect() and retire()
    /// (gc.hpp). It is never joined.
    collect,
};

/// The position of one pass over a state. It holds no references into the state.
struct slice_cursor {
    explicit slice_cursor(slice_purpose wanted) noexcept : purpose(wanted) {}

    /// Adjusts `count`, given the encoded size of the last slice. Hashes depend on this rule.
    void adapt(std::size_t bytes) noexcept;

    /// Moves to the beginning of the next part, in a state that consists of several collections.
    void next_part();

    /// Advances over a causal state (causal.hpp), and returns the dots of the next slice.
    [[nodiscard]] detail::dot_walk::step next_dots(const causal_context& context,
                                                   const detail::dot_walk::finder& find);

    slice_purpose purpose;
    /// The number of entries that the next slice should have.
    std::size_t count = 16;
    /// Set by the call of slice() that returns the last slice.
    bool is_done = false;
    std::size_t part = 0;
    /// The position in a collection that is sorted by key, and a limit for the rest of the pass. The type may use
    /// both as it likes.
    std::string key;
    std::size_t entries_left = 0;
    /// The position in a causal type.
    detail::dot_walk dots;
};

/// `is_large(purpose)` takes constant time, and is true if the state is to be handled in slices. It is false for purposes
/// that the type does not support. `slice(cursor)` returns the next slice, and advances the cursor. It must go on
/// working if the state is no longer large.
template <class T>
concept sliceable = delta_crdt<T> && requires(const T& value, slice_cursor& cursor) {
    { value.is_large(cursor.purpose) } -> std::same_as<bool>;
    { value.slice(cursor) } -> std::same_as<T>;
};

} // namespace phoenix::crdt
