// A sum of integers and finite reals that is never rounded, so that it does not depend on the order of its terms.
//
// The number is the sum of `digit * 2^(24 * index)`. The digits are independent counters, and may have any sign and
// size. Source: U. Kulisch, W. Miranker, The Arithmetic of the Digital Computer (1986), for the long accumulator.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

namespace phoenix::crdt::conflict::detail {

/// Stands for std::isfinite(). The linker may take that from a file with -ffast-math, where it always returns true.
[[nodiscard]] inline bool is_finite(double real) noexcept {
    return __builtin_isfinite(real) != 0;
}

class exact_sum {
public:
    exact_sum() = default;
    explicit exact_sum(std::int64_t whole);
    /// Precondition: `real` is finite.
    explicit exact_sum(double real);

    /// Throws decode_error if no sum of doubles has such a digit.
    void add_digit(std::int8_t index, std::int64_t digit);

    /// Returns the difference, with digits of 24 bits that are not 0.
    [[nodiscard]] exact_sum minus(const exact_sum& other) const;

    /// Exact if a double can hold the sum. Otherwise, all machines round it in the same way.
    [[nodiscard]] double to_real() const;
    [[nodiscard]] bool has_fraction() const;
    /// Returns nothing if the sum exceeds 64 bits. Precondition: !has_fraction().
    [[nodiscard]] std::optional<std::int64_t> to_integer() const;

    [[nodiscard]] bool empty() const noexcept { return digits_.empty(); }

    /// Iterates over pairs of index and digit.
    [[nodiscard]] auto begin() const noexcept { return digits_.begin(); }

    [[nodiscard]] auto end() const noexcept { return digits_.end(); }

private:
    std::map<std::int8_t, std::int64_t> digits_;
};

} // namespace phoenix::crdt::conflict::detail
