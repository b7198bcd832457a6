#include "conflict/exact_sum.hpp"

#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <limits>

namespace phoenix::crdt::conflict::detail {

namespace {

/// A counter's totals have 63 bits, so a writer can add 2^39 such digits.
constexpr int digit_bits = 24;
constexpr std::int64_t digit_base = std::int64_t(1) << digit_bits;
/// The range of doubles ends at the indices -45 and 42. The rest is room for carries.
constexpr int digit_index_max = 64;

} // namespace

exact_sum::exact_sum(std::int64_t whole) {
    for (std::int8_t index = 0; whole != 0; ++index, whole /= digit_base) {
        digits_[index] = whole % digit_base;
    }
}

exact_sum::exact_sum(double real) {
    crdt::detail::in_standard_mode([&] {
        while (real != 0) {
            const int index = static_cast<int>(std::floor(std::ilogb(real) / double(digit_bits)));
            const double digit = std::trunc(std::ldexp(real, -index * digit_bits));
            digits_[static_cast<std::int8_t>(index)] = static_cast<std::int64_t>(digit);
            real -= std::ldexp(digit, index * digit_bits);
        }
    });
}

void exact_sum::add_digit(std::int8_t index, std::int64_t digit) {
    if (std::abs(index) > digit_index_max) {
        byte_reader::fail_at(0, "a digit within the range of a double");
    }
    digits_[index] = digit;
}

exact_sum exact_sum::minus(const exact_sum& other) const {
    __extension__ using wide = __int128;
    std::map<int, wide> terms(begin(), end());
    for (const auto& [index, digit] : other) {
        terms[index] -= digit;
    }
    // Carrying towards zero leaves each digit below the base, so the highest one that is not 0 has the sign of the sum.
    wide sign = 0;
    for (auto& [index, digit] : terms) {
        if (digit / digit_base != 0) {
            terms[index + 1] += digit / digit_base;
            digit %= digit_base;
        }
        sign = digit == 0 ? sign : digit > 0 ? 1 : -1;
    }
    // Digits with the other sign borrow from the next one. Otherwise, to_real() would subtract rounded numbers.
    exact_sum made;
    for (auto& [index, digit] : terms) {
        if (digit * sign < 0) {
            terms[index + 1] -= sign;
            digit += sign * digit_base;
        }
        if (digit != 0) {
            made.digits_[static_cast<std::int8_t>(index)] = static_cast<std::int64_t>(digit);
        }
    }
    return made;
}

double exact_sum::to_real() const {
    return crdt::detail::in_standard_mode([&] {
        double sum = 0;
        for (const auto& [index, digit] : minus({})) {
            sum += std::ldexp(static_cast<double>(digit), index * digit_bits);
        }
        return sum;
    });
}

bool exact_sum::has_fraction() const {
    return std::ranges::any_of(minus({}), [](const auto& each) { return each.first < 0; });
}

std::optional<std::int64_t> exact_sum::to_integer() const {
    std::int64_t sum = 0;
    for (const auto& [index, digit] : minus({})) {
        std::int64_t term = 0;
        if (index * digit_bits >= std::numeric_limits<std::int64_t>::digits ||
            __builtin_mul_overflow(digit, std::int64_t(1) << (index * digit_bits), &term) ||
            __builtin_add_overflow(sum, term, &sum)) {
            return std::nullopt;
        }
    }
    return sum;
}

} // namespace phoenix::crdt::conflict::detail
