// Merges several lists that were derived from a common ancestor.
//
//   const value::list before{"a", "b", "c"};
//   const value::list first{"a", "x", "b", "c"};
//   const value::list second{"a", "b", "y"};
//   merge_lists(before, std::array{&first, &second}, 2'000);    // a, x, b, y: `second` removed c
//
// An item of the ancestor stays if all lists kept it. If several lists inserted items at the same place, those of the
// first list come first, then those of the second, and so on. Throws errc::limit_exceeded if a list differs from the
// ancestor by more than `edits_max` removals and insertions. If a list and the ancestor have `n` items in total and
// differ by `d` removals and insertions, comparing them takes `O(n * d)` time and `4 * d^2` bytes. Source: E. Myers, An
// O(ND) Difference Algorithm and Its Variations (1986).
#pragma once

#include <phoenix/crdt/conflict/semantic.hpp>

#include <cstddef>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

[[nodiscard]] value::list merge_lists(const value::list& ancestor, std::span<const value::list* const> made,
                                      std::size_t edits_max);

/// Returns a longest common subsequence, as pairs of an index in `a` and one in `b`. Throws like merge_lists().
[[nodiscard]] std::vector<std::pair<std::size_t, std::size_t>>
common_items(const value::list& a, const value::list& b, std::size_t edits_max);

/// Returns a common subsequence of all lists. With more than two lists, the result need not be a longest one.
[[nodiscard]] value::list common_subsequence(std::span<const value::list* const> lists,
                                             std::size_t edits_max);

} // namespace phoenix::crdt::conflict
