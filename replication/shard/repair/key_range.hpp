// A range of the 64-bit keys of a Merkle tree: all keys that begin with the same bits.
#pragma once

#include <compare>
#include <cstdint>

namespace phoenix::replication {

struct key_range {
    /// Length of `prefix`: from 0 for all keys to 64 for a single one.
    unsigned bits = 0;
    std::uint64_t prefix = 0;

    /// Returns the range that contains the key and has a prefix of `bits` bits.
    [[nodiscard]] static constexpr key_range of(std::uint64_t key, unsigned bits) noexcept {
        return {bits, bits == 0 ? 0 : key >> (64 - bits)};
    }

    /// The lowest and the highest key.
    [[nodiscard]] constexpr std::uint64_t first() const noexcept {
        return bits == 0 ? 0 : prefix << (64 - bits);
    }

    [[nodiscard]] constexpr std::uint64_t last() const noexcept {
        return bits == 64 ? prefix : first() | ~std::uint64_t{0} >> bits;
    }

    [[nodiscard]] constexpr bool contains(std::uint64_t key) const noexcept {
        return of(key, bits).prefix == prefix;
    }

    /// Divides the range into 2^`more_bits` parts, and returns one of them.
    [[nodiscard]] constexpr key_range part(unsigned more_bits, std::uint64_t index) const noexcept {
        return {bits + more_bits, (prefix << more_bits) + index};
    }

    friend constexpr auto operator<=>(const key_range&, const key_range&) noexcept = default;
};

/// Visits all keys in turn, in ranges whose sizes may vary.
class range_cursor {
public:
    /// Returns the range that contains the first key after the previous range. Its prefix has `bits` bits.
    [[nodiscard]] constexpr key_range next(unsigned bits) noexcept {
        const key_range found = key_range::of(first_, bits);
        first_ = found.last() + 1;
        return found;
    }

private:
    std::uint64_t first_ = 0;
};

} // namespace phoenix::replication
