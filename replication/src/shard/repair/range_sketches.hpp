// The sketches of the ranges of a Merkle tree that maps key hashes to value hashes.
//
//   range_sketches sketches(tree);
//   sketches.change(key_hash, before, after);       // after each change of the tree
//   while (!(all = sketches.of({}))) { ... }        // let other tasks run
//
// Nothing is computed until a sketch is needed, which is only if two roots differ. The tree is then divided into parts
// of up to about a thousand entries. Sketches are linear, so that of a larger range is the sum of those of its parts.
//
// Writes in flight make the roots of a busy cluster differ in most rounds. So a part keeps its sketch, and follows the
// changes of the tree. It gives up once these have cost about half as much as a new sketch, unless it is read before.
// Not thread-safe.
#pragma once

#include <phoenix/replication/merkle_tree.hpp>

#include "shard/repair/field_element.hpp"
#include "shard/repair/key_sketch.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// Returns the key of an object in the Merkle tree, which begins with the bits of its key hash.
[[nodiscard]] constexpr std::uint64_t tree_key(field_element key_hash) noexcept {
    return key_hash.value() << (64 - field_element::bits);
}

/// The inverse of tree_key().
[[nodiscard]] field_element key_hash_in(std::uint64_t key) noexcept;

/// Returns the value hash with which a value of the tree begins.
[[nodiscard]] field_element value_hash_in(const digest256& value) noexcept;

class range_sketches {
public:
    /// The steps of background work for a call of of() that returns nothing.
    static constexpr std::size_t steps_per_attempt = 2000;

    /// `tree` must outlive the sketches.
    explicit range_sketches(const merkle_tree& tree) noexcept : tree_(tree) {}

    /// Records that a value hash has changed; 0 stands for no entry.
    void change(field_element key_hash, field_element before, field_element after) noexcept;

    /// Returns nothing if the work for one turn of the loop is done. The next call continues that work, even if the tree
    /// has changed in between.
    [[nodiscard]] std::optional<key_sketch> of(const key_range& range);

private:
    struct subtree {
        key_sketch sketch;
        /// Counted at the first visit. Asking the tree each time would read the slots of all small subtrees.
        std::optional<std::size_t> entries;
        /// The number of changes that make `sketch` outdated; 0 if it is. It is at most 1 if there are children.
        std::size_t changes_left = 0;
        /// Empty, or one for each child in the Merkle tree.
        std::vector<subtree> children;
    };

    /// Adds the entries in `wanted` to `sum`. `node` covers `covered`, which overlaps `wanted`. Returns false if the
    /// work for this turn is done; `sum` is then incomplete.
    [[nodiscard]] bool add(subtree& node, const key_range& covered, const key_range& wanted, key_sketch& sum);
    /// Like add(), but ignores the node's own sketch. `wanted` lies within `covered`.
    [[nodiscard]] bool add_parts(subtree& node, const key_range& covered, const key_range& wanted,
                                 key_sketch& sum);

    const merkle_tree& tree_;
    subtree root_;
    /// The work since of() last returned nothing, in entries.
    std::size_t work_ = 0;
};

} // namespace phoenix::replication
