// A range of objects: all objects whose names begin with the same bits.
//
// An object's name is a hash of its type and key, so ranges of equal size hold about the same number of objects.
#pragma once

#include <phoenix/replication/anti_entropy/field_element.hpp>

#include <array>
#include <cstdint>

namespace phoenix::replication {

struct name_range {
    /// Length of `prefix`: 0 for the range of all names, and at most field_element::bits.
    unsigned bits = 0;
    std::uint64_t prefix = 0;

    /// Returns the range that contains the name and has a prefix of `bits` bits.
    [[nodiscard]] static constexpr name_range of(field_element name, unsigned bits) noexcept {
        return {bits, name.value() >> (field_element::bits - bits)};
    }

    [[nodiscard]] constexpr bool contains(field_element name) const noexcept {
        return of(name, bits).prefix == prefix;
    }

    /// Precondition: the prefix is shorter than field_element::bits.
    [[nodiscard]] constexpr std::array<name_range, 2> halves() const noexcept {
        return {{{bits + 1, 2 * prefix}, {bits + 1, 2 * prefix + 1}}};
    }

    friend constexpr auto operator<=>(const name_range&, const name_range&) noexcept = default;
};

/// Visits all names in turn, in ranges whose sizes may vary.
class range_cursor {
public:
    /// Returns the range that contains the first name after the previous range. Its prefix has `bits` bits.
    [[nodiscard]] constexpr name_range next(unsigned bits) noexcept {
        const unsigned rest = field_element::bits - bits;
        const name_range found{bits, first_ >> rest};
        first_ = ((found.prefix + 1) << rest) % (std::uint64_t{1} << field_element::bits);
        return found;
    }

private:
    std::uint64_t first_ = 0;
};

} // namespace phoenix::replication
