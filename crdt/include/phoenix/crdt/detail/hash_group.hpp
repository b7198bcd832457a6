// The metadata of 12 slots of a position_index: one byte of each slot's hash. All 12 bytes are compared at once.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace phoenix::crdt::detail {

class alignas(16) hash_group {
public:
    static constexpr std::size_t slots = 12;

    /// One byte of a hash. An enum, because the compiler must assume that writing a plain byte may alias any object.
    enum class fingerprint : std::uint8_t { none };

    /// A set of slots: bit i stands for slot i.
    using slot_mask = unsigned;

    /// Never returns `none`, which marks a free slot.
    [[nodiscard]] static fingerprint fingerprint_of(std::uint32_t hash) noexcept {
        const auto low = static_cast<std::uint8_t>(hash);
        return static_cast<fingerprint>(low + (low == 0 ? 1 : 0));
    }

    /// Precondition: `mask` is not empty.
    [[nodiscard]] static std::size_t first_of(slot_mask mask) noexcept {
        return static_cast<unsigned>(__builtin_ctz(mask));
    }

    [[nodiscard]] slot_mask matching(fingerprint sought) const noexcept {
#if defined(__SSE2__)
        // The compiler's vector types are used, since <emmintrin.h> would make every user's build slower.
        using bytes = char __attribute__((vector_size(16)));
        using words = unsigned __attribute__((vector_size(16)));
        const words copies = words{} + static_cast<unsigned>(sought) * 0x0101'0101U;
        const bytes equal = std::bit_cast<bytes>(*this) == std::bit_cast<bytes>(copies);
        return static_cast<slot_mask>(__builtin_ia32_pmovmskb128(equal)) & all_slots;
#else
        return matching_without_simd(sought);
#endif
    }

    /// Returns the same as matching(), using only 64-bit arithmetic.
    [[nodiscard]] slot_mask matching_without_simd(fingerprint sought) const noexcept {
        const auto [low, high] = std::bit_cast<std::array<std::uint64_t, 2>>(*this);
        const std::uint64_t copies = static_cast<std::uint64_t>(sought) * 0x0101'0101'0101'0101U;
        return (zero_bytes(low ^ copies) | zero_bytes(high ^ copies) << 8) & all_slots;
    }

    [[nodiscard]] slot_mask unused() const noexcept { return matching(fingerprint::none); }

    [[nodiscard]] slot_mask used() const noexcept { return unused() ^ all_slots; }

    void set(std::size_t slot, fingerprint value) noexcept { fingerprints_[slot] = value; }

    /// True if a search must go on to the next group, because an insertion found this group full.
    [[nodiscard]] bool has_overflow() const noexcept { return overflow_ != 0; }

    void add_overflow() noexcept { ++overflow_; }

    void remove_overflow() noexcept { --overflow_; }

private:
    static constexpr slot_mask all_slots = (1U << slots) - 1;

    /// Returns a mask in which bit i is set if byte i of `word`, in the order of memory, is zero.
    [[nodiscard]] static slot_mask zero_bytes(std::uint64_t word) noexcept {
        constexpr std::uint64_t low_bits = 0x7f7f'7f7f'7f7f'7f7fU;
        const std::uint64_t bytes = std::endian::native == std::endian::little ? word : std::byteswap(word);
        const std::uint64_t high_bit_if_zero = ~(((bytes & low_bits) + low_bits) | bytes | low_bits);
        // The product collects the eight high bits in its top byte.
        return static_cast<slot_mask>(high_bit_if_zero * 0x0002'0408'1020'4081U >> 56);
    }

    std::array<fingerprint, slots> fingerprints_{};
    /// Number of entries that overflowed from this group into a later one.
    std::uint32_t overflow_ = 0;
};

} // namespace phoenix::crdt::detail
