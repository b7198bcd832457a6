#include <phoenix/codec/compressor.hpp>

#include <phoenix/codec/detail/methods.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/config.hpp>

#include <string>

namespace phoenix::codec {

namespace {

[[noreturn]] void refuse_method(compression method) {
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
    switch (method) {
    case compression::none:
        return false;
    case compression::zlib:
        return true;
    case compression::lz4:
        return PHOENIX_HAS_LZ4 != 0;
    case compression::snappy:
        return PHOENIX_HAS_SNAPPY != 0;
    case compression::zstd:
        return PHOENIX_HAS_ZSTD != 0;
    }
    return false;
}

std::uint32_t supported_compressions() noexcept {
    std::uint32_t all = 0;
    for (std::uint32_t number = 0; number < 32; ++number) {
        all |= is_supported(static_cast<compression>(number)) ? std::uint32_t{1} << number : 0;
    }
    return all;
}

std::uint32_t ratio_max(compression method) noexcept {
    switch (method) {
    case compression::none:
        return 1;
    case compression::zlib:
        return 1032; // two bits for a match of 258 bytes
    case compression::lz4:
        return 255; // each byte extends a match by up to 255 bytes
    case compression::snappy:
        return 32; // three bytes for a match of 64 bytes
    case compression::zstd:
        return compressed_block_max / 4; // four bytes for a block that repeats one byte
    }
    return 1;
}

std::unique_ptr<compressor> make_compressor(compression method, std::uint32_t window_bytes) {
    check_window(window_bytes);
    switch (method) {
    case compression::none:
        break;
    case compression::zlib:
        return detail::make_zlib_compressor(window_bytes);
    case compression::lz4:
#if PHOENIX_HAS_LZ4
        return detail::make_lz4_compressor(window_bytes);
#else
        break;
#endif
    case compression::snappy:
#if PHOENIX_HAS_SNAPPY
        return detail::make_snappy_compressor();
#else
        break;
#endif
    case compression::zstd:
#if PHOENIX_HAS_ZSTD
        return detail::make_zstd_compressor(window_bytes);
#else
        break;
#endif
    }
    refuse_method(method);
}

std::unique_ptr<decompressor> make_decompressor(compression method, std::uint32_t window_bytes) {
    check_window(window_bytes);
    switch (method) {
    case compression::none:
        break;
    case compression::zlib:
        return detail::make_zlib_decompressor(window_bytes);
    case compression::lz4:
#if PHOENIX_HAS_LZ4
        return detail::make_lz4_decompressor(window_bytes);
#else
        break;
#endif
    case compression::snappy:
#if PHOENIX_HAS_SNAPPY
        return detail::make_snappy_decompressor();
#else
        break;
#endif
    case compression::zstd:
#if PHOENIX_HAS_ZSTD
        return detail::make_zstd_decompressor(window_bytes);
#else
        break;
#endif
    }
    refuse_method(method);
}

} // namespace phoenix::codec
