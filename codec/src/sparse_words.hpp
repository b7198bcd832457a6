// Writes and reads 64-bit words without their zero bytes.
//
// A word is encoded as a mask byte, followed by the word's nonzero bytes, lowest first. Bit n of the mask is set
// if byte n is present. Cap'n Proto's packed encoding works similarly.
#pragma once

#include "checks.hpp"

#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace phoenix::codec::detail {

inline constexpr std::size_t sparse_word_bytes_max = 9;

/// Writes a word at `out`, which must have room for `sparse_word_bytes_max` bytes. Returns the end of the word.
[[nodiscard]] inline std::byte* write_sparse(std::byte* out, std::uint64_t word) noexcept {
    constexpr std::uint64_t low_bits = 0x7f7f'7f7f'7f7f'7f7f;
    // The top bit is set for each nonzero byte. The multiplication moves these eight bits into the top byte.
    std::uint64_t present = (((word & low_bits) + low_bits) | word) & ~low_bits;
    *out++ = static_cast<std::byte>(present * 0x0002'0408'1020'4081 >> 56);
    for (; present != 0; present &= present - 1) {
        *out++ = static_cast<std::byte>(word >> (std::countr_zero(present) - 7));
    }
    return out;
}

/// Reads sparse words and plain bytes from a payload. Throws errc::malformed_message if the payload ends too early.
class sparse_reader {
public:
    /// `where` names the message in errors.
    sparse_reader(std::string_view where, std::span<const std::byte> payload) noexcept
        : where_(where), next_(payload.data()), end_(payload.data() + payload.size()) {}

    [[nodiscard]] std::uint64_t read_word() {
        std::uint64_t word = 0;
        for (unsigned mask = read_byte(); mask != 0; mask &= mask - 1) {
            word |= std::uint64_t{read_byte()} << (8 * std::countr_zero(mask));
        }
        return word;
    }

    [[nodiscard]] std::span<const std::byte> read_bytes(std::size_t count) {
        require_left(count);
        next_ += count;
        return {next_ - count, count};
    }

    [[nodiscard]] std::size_t left() const noexcept { return static_cast<std::size_t>(end_ - next_); }

    void require_end() const {
        if (left() != 0) [[unlikely]] {
            refuse(where_, "the end of the payload", std::to_string(left()) + " more bytes");
        }
    }

private:
    void require_left(std::size_t count) const {
        if (left() < count) [[unlikely]] {
            refuse(where_, "more bytes", "the end of the payload");
        }
    }

    [[nodiscard]] unsigned read_byte() {
        require_left(1);
        return std::to_integer<unsigned>(*next_++);
    }

    std::string_view where_;
    const std::byte* next_;
    const std::byte* end_;
};

} // namespace phoenix::codec::detail
