#include <phoenix/codec/detail/compressor.hpp>

#include <phoenix/codec/error.hpp>
#include <phoenix/config.hpp>

#include "methods.hpp"

#include <algorithm>
#include <string>

namespace phoenix::codec {

namespace {

struct method_traits {
    compression method;
    std::uint32_t ratio_max;
    std::unique_ptr<compressor> (*make_compressor)(std::uint32_t window_bytes);
    std::unique_ptr<decompressor> (*make_decompressor)(std::uint32_t window_bytes);
};

constexpr method_traits supported_methods[] = {
    // Two bits for a match of 258 bytes.
    {compression::zlib, 1032, detail::make_zlib_compressor, detail::make_zlib_decompressor},
#if PHOENIX_HAS_LZ4
    // Each byte extends a match by up to 255 bytes.
    {compression::lz4, 255, detail::make_lz4_compressor, detail::make_lz4_decompressor},
#endif
#if PHOENIX_HAS_SNAPPY
    // Three bytes for a match of 64 bytes.
    {compression::snappy, 32, detail::make_snappy_compressor, detail::make_snappy_decompressor},
#endif
#if PHOENIX_HAS_ZSTD
    // Four bytes for a block that repeats one byte.
    {compression::zstd, compressed_block_max / 4, detail::make_zstd_compressor,
     detail::make_zstd_decompressor},
#endif
};

[[nodiscard]] const method_traits* find_method(compression method) noexcept {
    const auto* const row = std::ranges::find(supported_methods, method, &method_traits::method);
    return row != std::end(supported_methods) ? row : nullptr;
}

[[nodiscard]] const method_traits& require_method(compression method) {
    if (const method_traits* const row = find_method(method)) {
        return *row;
    }
    const std::string name(to_string(method));
    throw_error(errc::unsupported_compression,
                "expected a method that this build supports, found " +
                    (name.empty() ? std::to_string(static_cast<int>(method)) : name));
}

void check_window(std::uint32_t window_bytes) {
    PHOENIX_ASSERT(window_bytes >= compression_window_min && window_bytes <= compression_window_max,
                   "the window has 4 KiB to 8 MiB", window_bytes);
}

} // namespace

bool is_supported(compression method) noexcept {
    return find_method(method) != nullptr;
}

std::uint32_t supported_compressions() noexcept {
    std::uint32_t all = 0;
    for (const method_traits& each : supported_methods) {
        all |= 1U << static_cast<unsigned>(each.method);
    }
    return all;
}

std::uint32_t ratio_max(compression method) noexcept {
    const method_traits* const row = find_method(method);
    return row != nullptr ? row->ratio_max : 1;
}

std::unique_ptr<compressor> make_compressor(compression method, std::uint32_t window_bytes) {
    check_window(window_bytes);
    return require_method(method).make_compressor(window_bytes);
}

std::unique_ptr<decompressor> make_decompressor(compression method, std::uint32_t window_bytes) {
    check_window(window_bytes);
    return require_method(method).make_decompressor(window_bytes);
}

} // namespace phoenix::codec
