// Factories for the compressor and the decompressor of each method. compressor.hpp describes these classes.
#pragma once

#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/error.hpp>

#include <bit>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace phoenix::codec::detail {

/// Spare room after a decompressed block. A block that is too long spills into this room, and is then refused.
inline constexpr std::size_t spare_bytes = 8;

[[nodiscard]] constexpr int log2_of(std::uint32_t window_bytes) noexcept {
    return std::bit_width(window_bytes) - 1;
}

[[noreturn, gnu::cold]] inline void refuse_block(compression method, std::uint32_t raw_length,
                                                 std::string_view found) {
    throw_error(errc::bad_compression, "expected " + std::to_string(raw_length) + " bytes compressed with " +
                                           std::string(to_string(method)) + ", found " + std::string(found));
}

[[nodiscard]] std::unique_ptr<compressor> make_zlib_compressor(std::uint32_t window_bytes);
[[nodiscard]] std::unique_ptr<decompressor> make_zlib_decompressor(std::uint32_t window_bytes);

[[nodiscard]] std::unique_ptr<compressor> make_lz4_compressor(std::uint32_t window_bytes);
[[nodiscard]] std::unique_ptr<decompressor> make_lz4_decompressor(std::uint32_t window_bytes);

[[nodiscard]] std::unique_ptr<compressor> make_snappy_compressor(std::uint32_t window_bytes);
[[nodiscard]] std::unique_ptr<decompressor> make_snappy_decompressor(std::uint32_t window_bytes);

[[nodiscard]] std::unique_ptr<compressor> make_zstd_compressor(std::uint32_t window_bytes);
[[nodiscard]] std::unique_ptr<decompressor> make_zstd_decompressor(std::uint32_t window_bytes);

} // namespace phoenix::codec::detail
