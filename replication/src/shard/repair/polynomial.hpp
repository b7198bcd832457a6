// Polynomials of low degree over the prime field of field_element, for key_sketch.
#pragma once

#include "shard/repair/field_element.hpp"

#include <optional>
#include <span>
#include <vector>

namespace phoenix::replication {

/// The coefficients, lowest power first. The last one is never 0, so the zero polynomial is an empty vector.
using polynomial = std::vector<field_element>;

/// Returns the shortest recurrence that generates the numbers: coefficients `C` with `C[0] = 1`, such that the sum of
/// `C[i] * numbers[n - i]` is 0 for each `n >= C.size() - 1`. The last coefficient can be 0. This is the
/// Berlekamp-Massey algorithm. Precondition: there are at most 63 numbers.
[[nodiscard]] polynomial find_recurrence(std::span<const field_element> numbers);

[[nodiscard]] field_element evaluate(std::span<const field_element> of, field_element x) noexcept;

/// Returns the roots in ascending order. Returns nothing if the polynomial has fewer distinct roots than its degree.
/// Precondition: the highest coefficient is 1, and the degree is at most 31.
[[nodiscard]] std::optional<std::vector<field_element>> find_roots(const polynomial& of);

} // namespace phoenix::replication
