// The sketches of the ranges of a Merkle tree that maps key hashes to value hashes.
//
//   range_sketches sketches(tree);
//   sketches.change(key_hash, before, after);       // after each change of the tree
//   const key_sketch all = sketches.of({});
//
// Only large subtrees keep a sketch. Sketches are linear, so that of any other range is the sum of a few kept ones, or
// of at most about a thousand entries. Not thread-safe.
#pragma once

#include <phoenix/replication/merkle_tree.hpp>

#include "shard/repair/field_element.hpp"
#include "shard/repair/key_sketch.hpp"

#include <cstddef>
#include <cstdint>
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
    /// `tree` must be empty, and outlive the sketches.
    explicit range_sketches(const merkle_tree& tree) noexcept : tree_(tree) {}

    /// Records that a value hash has changed; 0 stands for no entry. Does not throw if `after` is 0.
    void change(field_element key_hash, field_element before, field_element after);

    [[nodiscard]] key_sketch of(const key_range& range) const;

private:
    struct subtree {
        key_sketch sketch;
        std::size_t entries = 0;
        /// Empty, or one for each child in the Merkle tree.
        std::vector<subtree> children;
    };

    [[nodiscard]] subtree add_up(const key_range& range) const;

    const merkle_tree& tree_;
    subtree root_;
};

} // namespace phoenix::replication
