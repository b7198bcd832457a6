#include <phoenix/codec/crc32c.hpp>

#include <phoenix/config.hpp>

#include "crc32c_ways.hpp"

#include <array>
#include <cstring>

#if defined(__x86_64__)
#include <nmmintrin.h>
#define PHOENIX_CRC_TARGET gnu::target("sse4.2")
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#if defined(__clang__)
#define PHOENIX_CRC_TARGET gnu::target("crc")
#else
#define PHOENIX_CRC_TARGET gnu::target("+crc")
#endif
#endif

namespace phoenix::codec {

namespace detail {

namespace {

constexpr std::uint32_t polynomial = 0x82f63b78;

using byte_table = std::array<std::uint32_t, 256>;

/// Entry `[n][b]` is the value of a checksum register that starts at 0, and then processes the byte `b` followed by `n`
/// zero bytes.
consteval std::array<byte_table, 8> make_tables() {
    std::array<byte_table, 8> tables{};
    for (std::uint32_t value = 0; value < 256; ++value) {
        std::uint32_t crc = value;
        for (int bit = 0; bit < 8; ++bit) {
            crc = (crc & 1) != 0 ? (crc >> 1) ^ polynomial : crc >> 1;
        }
        tables[0][value] = crc;
    }
    for (std::size_t zeros = 1; zeros < tables.size(); ++zeros) {
        for (std::size_t value = 0; value < 256; ++value) {
            const std::uint32_t crc = tables[zeros - 1][value];
            tables[zeros][value] = (crc >> 8) ^ tables[0][crc & 0xff];
        }
    }
    return tables;
}

constexpr std::array<byte_table, 8> tables = make_tables();

[[nodiscard]] std::uint64_t load(const std::byte* from) noexcept {
    std::uint64_t word = 0;
    std::memcpy(&word, from, sizeof word);
    return word;
}

} // namespace

std::uint32_t crc32c_by_tables(std::span<const std::byte> data, std::uint32_t before) noexcept {
    std::uint32_t crc = ~before;
    const std::byte* at = data.data();
    std::size_t left = data.size();
    for (; left >= 8; at += 8, left -= 8) {
        const std::uint64_t word = load(at) ^ crc;
        crc = 0;
        for (std::size_t i = 0; i < 8; ++i) {
            crc ^= tables[7 - i][(word >> (8 * i)) & 0xff];
        }
    }
    for (; left > 0; ++at, --left) {
        crc = (crc >> 8) ^ tables[0][(crc ^ std::to_integer<std::uint32_t>(*at)) & 0xff];
    }
    return ~crc;
}

#if defined(PHOENIX_CRC_TARGET)

namespace {

#if defined(__x86_64__)

/// The checksum in the width of the instruction's operand, so that the loops need no conversions.
using crc_register = std::uint64_t;

[[PHOENIX_CRC_TARGET]] crc_register crc_of_word(crc_register crc, std::uint64_t word) noexcept {
    return _mm_crc32_u64(crc, word);
}

[[PHOENIX_CRC_TARGET]] std::uint32_t crc_of_byte(std::uint32_t crc, std::uint8_t byte) noexcept {
    return _mm_crc32_u8(crc, byte);
}

#else

using crc_register = std::uint32_t;

[[PHOENIX_CRC_TARGET]] crc_register crc_of_word(crc_register crc, std::uint64_t word) noexcept {
    return __crc32cd(crc, word);
}

[[PHOENIX_CRC_TARGET]] std::uint32_t crc_of_byte(std::uint32_t crc, std::uint8_t byte) noexcept {
    return __crc32cb(crc, byte);
}

#endif

/// A linear function of the checksum register. Element n is the function's result if only bit n of the register is set.
using bit_map = std::array<std::uint32_t, 32>;

constexpr std::uint32_t product(const bit_map& map, std::uint32_t crc) {
    std::uint32_t sum = 0;
    for (std::size_t bit = 0; crc != 0; ++bit, crc >>= 1) {
        sum ^= (crc & 1) != 0 ? map[bit] : 0;
    }
    return sum;
}

/// Returns tables that advance the checksum register over `Bytes` zero bytes of data. The register's new value is the
/// XOR of four entries, one for each byte of its old value. `Bytes` must be a power of two.
template <std::size_t Bytes>
consteval std::array<byte_table, 4> make_zeros() {
    static_assert((Bytes & (Bytes - 1)) == 0);
    bit_map map{}; // at first, the function that advances the register over one zero bit
    map[0] = polynomial;
    for (std::size_t bit = 1; bit < 32; ++bit) {
        map[bit] = std::uint32_t{1} << (bit - 1);
    }
    for (std::size_t bits = 1; bits < Bytes * 8; bits *= 2) {
        bit_map twice{};
        for (std::size_t bit = 0; bit < 32; ++bit) {
            twice[bit] = product(map, map[bit]);
        }
        map = twice;
    }
    std::array<byte_table, 4> zeros{};
    for (std::uint32_t value = 0; value < 256; ++value) {
        for (std::size_t i = 0; i < 4; ++i) {
            zeros[i][value] = product(map, value << (8 * i));
        }
    }
    return zeros;
}

template <std::size_t Bytes>
struct crc_shift {
    static constexpr std::array<byte_table, 4> zeros = make_zeros<Bytes>();

    [[nodiscard]] static crc_register shift(crc_register crc) noexcept {
        return zeros[0][crc & 0xff] ^ zeros[1][(crc >> 8) & 0xff] ^ zeros[2][(crc >> 16) & 0xff] ^
               zeros[3][(crc >> 24) & 0xff];
    }
};

/// Processes three adjacent parts of `Bytes` bytes at a time, until fewer than three such parts are left.
template <std::size_t Bytes>
[[PHOENIX_CRC_TARGET]] crc_register in_lanes(crc_register crc, const std::byte*& at,
                                             std::size_t& left) noexcept {
    while (left >= 3 * Bytes) {
        crc_register second = 0;
        crc_register third = 0;
        for (std::size_t i = 0; i < Bytes; i += 8) {
            crc = crc_of_word(crc, load(at + i));
            second = crc_of_word(second, load(at + Bytes + i));
            third = crc_of_word(third, load(at + 2 * Bytes + i));
        }
        crc = crc_shift<Bytes>::shift(crc) ^ second;
        crc = crc_shift<Bytes>::shift(crc) ^ third;
        at += 3 * Bytes;
        left -= 3 * Bytes;
    }
    return crc;
}

} // namespace

bool has_crc32c_instruction() noexcept {
#if defined(__x86_64__)
    return __builtin_cpu_supports("sse4.2") != 0;
#else
    return (::getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
#endif
}

[[PHOENIX_CRC_TARGET]] std::uint32_t crc32c_by_instruction(std::span<const std::byte> data,
                                                           std::uint32_t before) noexcept {
    const std::byte* at = data.data();
    std::size_t left = data.size();
    crc_register crc = static_cast<std::uint32_t>(~before);
    if (left >= 768) {
        crc = in_lanes<4096>(crc, at, left);
        crc = in_lanes<256>(crc, at, left);
    }
    for (; left >= 8; at += 8, left -= 8) {
        crc = crc_of_word(crc, load(at));
    }
    auto narrow = static_cast<std::uint32_t>(crc);
    for (; left > 0; ++at, --left) {
        narrow = crc_of_byte(narrow, std::to_integer<std::uint8_t>(*at));
    }
    return ~narrow;
}

#undef PHOENIX_CRC_TARGET

#else

bool has_crc32c_instruction() noexcept {
    return false;
}

std::uint32_t crc32c_by_instruction(std::span<const std::byte> /*data*/, std::uint32_t /*before*/) noexcept {
    PHOENIX_ASSERT(false, "this build has no instruction for CRC-32C: call has_crc32c_instruction() first");
    return 0;
}

#endif

} // namespace detail

std::uint32_t crc32c(std::span<const std::byte> data, std::uint32_t before) noexcept {
    return detail::has_crc32c_instruction() ? detail::crc32c_by_instruction(data, before)
                                            : detail::crc32c_by_tables(data, before);
}

} // namespace phoenix::codec
