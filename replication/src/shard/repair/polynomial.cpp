#include "shard/repair/polynomial.hpp"

#include <phoenix/config.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <ranges>
#include <utility>

namespace phoenix::replication {

namespace {

void drop_high_zeros(polynomial& all) {
    while (!all.empty() && all.back() == field_element()) {
        all.pop_back();
    }
}

/// Divides `all` by a polynomial whose highest coefficient is 1. Returns the quotient; `all` becomes the remainder.
polynomial divide(polynomial& all, const polynomial& by) {
    polynomial quotient;
    const std::size_t degree = by.size() - 1;
    if (all.size() > degree) {
        quotient.resize(all.size() - degree);
        for (std::size_t at = all.size(); at-- > degree;) {
            const field_element factor = all[at];
            quotient[at - degree] = factor;
            for (std::size_t i = 0; i <= degree; ++i) {
                all[at - degree + i] -= factor * by[i];
            }
        }
        all.resize(degree);
    }
    drop_high_zeros(all);
    return quotient;
}

/// Computes powers of polynomials modulo `modulus`, which must have a highest coefficient of 1 and a degree above 1.
class power_calculator {
public:
    explicit power_calculator(const polynomial& modulus) : degree_(modulus.size() - 1) {
        for (std::size_t i = 0; i < degree_; ++i) {
            high_powers_[0][i] = field_element() - modulus[i];
        }
        for (std::size_t row = 1; row + 1 < degree_; ++row) {
            high_powers_[row] = high_powers_[row - 1];
            multiply(high_powers_[row], field_element());
        }
    }

    /// Returns `(x + shift)^(2^ones - 1)`.
    [[nodiscard]] polynomial power_of_ones(field_element shift, unsigned ones) const {
        remainder result{shift, field_element(1)};
        for (unsigned done = 1; done < ones; ++done) {
            square(result);
            multiply(result, shift);
        }
        polynomial trimmed(result.begin(), result.begin() + static_cast<std::ptrdiff_t>(degree_));
        drop_high_zeros(trimmed);
        return trimmed;
    }

private:
    static constexpr std::size_t degree_max = 31;

    /// The coefficients of a polynomial whose degree is lower than that of the modulus.
    using remainder = std::array<field_element, degree_max>;

    void square(remainder& of) const {
        const remainder before = of;
        remainder high{};
        for (std::size_t power = degree_; power + 1 < 2 * degree_; ++power) {
            product_sum sum;
            for (std::size_t i = power - degree_ + 1; i < degree_; ++i) {
                sum.add(before[i], before[power - i]);
            }
            high[power - degree_] = sum.result();
        }
        for (std::size_t power = 0; power < degree_; ++power) {
            product_sum sum;
            for (std::size_t i = 0; i <= power; ++i) {
                sum.add(before[i], before[power - i]);
            }
            for (std::size_t row = 0; row + 1 < degree_; ++row) {
                sum.add(high[row], high_powers_[row][power]);
            }
            of[power] = sum.result();
        }
    }

    /// Multiplies `of` by `x + shift`.
    void multiply(remainder& of, field_element shift) const {
        const field_element highest = of[degree_ - 1];
        for (std::size_t power = degree_; power-- > 0;) {
            product_sum sum;
            sum.add(of[power], shift);
            sum.add(highest, high_powers_[0][power]);
            of[power] = sum.result() + (power > 0 ? of[power - 1] : field_element());
        }
    }

    std::size_t degree_;
    /// `x^degree`, `x^(degree + 1)` and so on, each reduced by the modulus.
    std::array<remainder, degree_max> high_powers_{};
};

polynomial greatest_common_divisor(polynomial a, polynomial b) {
    while (!b.empty()) {
        const field_element factor = b.back().inverse();
        for (field_element& each : b) {
            each = each * factor;
        }
        (void)divide(a, b);
        std::swap(a, b);
    }
    return a;
}

/// Appends the roots of a polynomial that is a product of distinct factors of the form `x - root`.
void split_into_roots(const polynomial& of, std::vector<field_element>& roots) {
    if (of.size() == 2) {
        roots.push_back(field_element() - of.front());
        return;
    }
    // Half of all numbers are squares, and the squares are the roots of `x^((prime - 1) / 2) - 1`. So for each shift,
    // about half of the roots of `of` are also roots of `(x + shift)^((prime - 1) / 2) - 1`.
    const power_calculator calculator(of);
    for (std::uint64_t shift = 1;; ++shift) {
        polynomial squares = calculator.power_of_ones(field_element(shift), field_element::bits - 1);
        squares.resize(std::max<std::size_t>(squares.size(), 1));
        squares.front() -= field_element(1);
        drop_high_zeros(squares);
        const polynomial some = greatest_common_divisor(of, std::move(squares));
        if (some.size() > 1 && some.size() < of.size()) {
            polynomial rest = of;
            const polynomial others = divide(rest, some);
            split_into_roots(some, roots);
            split_into_roots(others, roots);
            return;
        }
    }
}

} // namespace

polynomial find_recurrence(std::span<const field_element> numbers) {
    polynomial found{field_element(1)};
    polynomial earlier{field_element(1)};
    field_element earlier_error = field_element(1);
    std::size_t length = 0;
    // Number of steps since `earlier` was replaced.
    std::size_t age = 1;
    for (std::size_t n = 0; n < numbers.size(); ++n, ++age) {
        product_sum sum;
        for (std::size_t i = 0; i < std::min(found.size(), n + 1); ++i) {
            sum.add(found[i], numbers[n - i]);
        }
        const field_element error = sum.result();
        if (error == field_element()) {
            continue;
        }
        polynomial before = found;
        const field_element factor = error * earlier_error.inverse();
        found.resize(std::max(found.size(), earlier.size() + age));
        for (std::size_t i = 0; i < earlier.size(); ++i) {
            found[i + age] -= factor * earlier[i];
        }
        if (2 * length <= n) {
            length = n + 1 - length;
            earlier = std::move(before);
            earlier_error = error;
            age = 0;
        }
    }
    found.resize(length + 1);
    return found;
}

field_element evaluate(std::span<const field_element> of, field_element x) noexcept {
    field_element value;
    for (const field_element each : std::views::reverse(of)) {
        value = value * x + each;
    }
    return value;
}

std::optional<std::vector<field_element>> find_roots(const polynomial& of) {
    PHOENIX_ASSERT(!of.empty() && of.size() <= 32 && of.back() == field_element(1),
                   "the highest coefficient is 1", of.size());
    std::vector<field_element> roots;
    if (of.size() > 2) {
        // `x^prime - x` is the product of all factors `x - n`, so its only divisors are products of distinct ones.
        const polynomial x{field_element(), field_element(1)};
        if (power_calculator(of).power_of_ones(field_element(), field_element::bits) != x) {
            return std::nullopt;
        }
    }
    if (of.size() > 1) {
        split_into_roots(of, roots);
        std::ranges::sort(roots);
    }
    return roots;
}

} // namespace phoenix::replication
