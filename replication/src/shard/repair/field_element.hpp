// Numbers modulo the prime 2^61 - 1, used by sketches (key_sketch.hpp).
#pragma once

#include <compare>
#include <cstdint>

namespace phoenix::replication {

class field_element {
public:
    static constexpr unsigned bits = 61;
    static constexpr std::uint64_t prime = (std::uint64_t{1} << bits) - 1;

    constexpr field_element() noexcept = default;

    /// Reduces `number` modulo the prime.
    explicit constexpr field_element(std::uint64_t number) noexcept
        : value_(subtract_prime((number & prime) + (number >> bits))) {}

    [[nodiscard]] constexpr std::uint64_t value() const noexcept { return value_; }

    /// Precondition: the value is not 0.
    [[nodiscard]] constexpr field_element inverse() const noexcept {
        // By Fermat's little theorem, the inverse of `x` is `x^(prime - 2)`.
        field_element result(1);
        field_element power = *this;
        for (std::uint64_t exponent = prime - 2; exponent != 0; exponent >>= 1) {
            if ((exponent & 1) != 0) {
                result = result * power;
            }
            power = power * power;
        }
        return result;
    }

    constexpr field_element& operator+=(field_element other) noexcept {
        value_ = subtract_prime(value_ + other.value_);
        return *this;
    }

    constexpr field_element& operator-=(field_element other) noexcept {
        value_ = value_ >= other.value_ ? value_ - other.value_ : value_ + prime - other.value_;
        return *this;
    }

    friend constexpr field_element operator+(field_element a, field_element b) noexcept { return a += b; }

    friend constexpr field_element operator-(field_element a, field_element b) noexcept { return a -= b; }

    friend constexpr field_element operator*(field_element a, field_element b) noexcept;

    friend constexpr auto operator<=>(field_element, field_element) noexcept = default;

private:
    /// Precondition: `number` is less than twice the prime.
    [[nodiscard]] static constexpr std::uint64_t subtract_prime(std::uint64_t number) noexcept {
        return number >= prime ? number - prime : number;
    }

    std::uint64_t value_ = 0;
};

/// A sum of up to 63 products. It is reduced modulo the prime only once, so it is faster than using `operator*`.
class product_sum {
public:
    constexpr void add(field_element a, field_element b) noexcept { sum_ += wide{a.value()} * b.value(); }

    [[nodiscard]] constexpr field_element result() const noexcept {
        constexpr unsigned bits = field_element::bits;
        return field_element((static_cast<std::uint64_t>(sum_) & field_element::prime) +
                             (static_cast<std::uint64_t>(sum_ >> bits) & field_element::prime) +
                             static_cast<std::uint64_t>(sum_ >> 2 * bits));
    }

private:
    __extension__ using wide = unsigned __int128;

    wide sum_ = 0;
};

constexpr field_element operator*(field_element a, field_element b) noexcept {
    product_sum only;
    only.add(a, b);
    return only.result();
}

} // namespace phoenix::replication
