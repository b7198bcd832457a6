// Compresses a stream of bytes block by block, and decompresses it again.
//
//   const auto out = make_compressor(compression::lz4, 64 * 1024);
//   const std::size_t size = out->compress(block, room);            // room: compressed_bytes_max(block.size())
//
//   const auto in = make_decompressor(compression::lz4, 64 * 1024);
//   const auto again = in->decompress(room.first(size), length);    // equals block
//
// All blocks of one compressor form a stream. A block can refer to the latest bytes of the stream, which are called the
// window. So a small block that resembles earlier ones gets much smaller than it would alone. Blocks must be
// decompressed in order, each once. Snappy has no window, and compresses each block alone. Not thread-safe.
//
// With a window of 64 KiB, a compressor needs 0.3 MB of memory for zlib, 0.2 MB for lz4 and 0.5 MB for zstd. A
// decompressor needs 0.1 to 0.3 MB. Only zstd needs more for a larger window. With a 256 KiB window, its compressor
// needs 1.1 MB and its decompressor 0.7 MB. With an 8 MiB window, each needs 9 MB.
#pragma once

#include <phoenix/codec/frame.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

namespace phoenix::codec {

/// Maximum size of a block before compression.
inline constexpr std::uint32_t compressed_block_max = 64 * 1024;

/// The smallest and the largest window. zlib uses at most 32 KiB of a window, and lz4 at most 64 KiB.
inline constexpr std::uint32_t compression_window_min = 4 * 1024;
inline constexpr std::uint32_t compression_window_max = 8 * 1024 * 1024;

class compressor {
public:
    compressor() = default;
    compressor(const compressor&) = delete;
    compressor& operator=(const compressor&) = delete;
    virtual ~compressor() = default;

    /// Compresses a block into `out`, and returns the compressed size. `raw` must have 1 to `compressed_block_max`
    /// bytes, and `out` must have room for `compressed_bytes_max(raw.size())` bytes.
    [[nodiscard]] virtual std::size_t compress(std::span<const std::byte> raw, std::span<std::byte> out) = 0;
};

class decompressor {
public:
    decompressor() = default;
    decompressor(const decompressor&) = delete;
    decompressor& operator=(const decompressor&) = delete;
    virtual ~decompressor() = default;

    /// Decompresses a block to exactly `raw_length` bytes (at most `compressed_block_max`). The result is valid
    /// until the next call. It is aligned to 8 bytes if the lengths of all earlier blocks are multiples of 8. Throws
    /// std::system_error (errc::bad_compression) if the block is damaged, has another length, or refers to bytes
    /// outside the window. The decompressor cannot be used after such an error.
    [[nodiscard]] virtual std::span<const std::byte> decompress(std::span<const std::byte> packed,
                                                                std::uint32_t raw_length) = 0;
};

/// Returns true if this build contains the method. `none` is not a method.
[[nodiscard]] bool is_supported(compression method) noexcept;

/// Returns all supported methods: bit n stands for the method with the number n.
[[nodiscard]] std::uint32_t supported_compressions() noexcept;

/// Returns an upper bound of the method's compression ratio: the size of a block divided by its compressed size.
/// Precondition: the method is supported.
[[nodiscard]] std::uint32_t ratio_max(compression method) noexcept;

[[nodiscard]] constexpr std::size_t compressed_bytes_max(std::size_t raw) noexcept {
    return raw + raw / 6 + 128;
}

/// The decompressor's window must be at least as large as the compressor's. Throws std::system_error
/// (errc::unsupported_compression) if the method is not supported. Precondition: `window_bytes` is within its range.
[[nodiscard]] std::unique_ptr<compressor> make_compressor(compression method, std::uint32_t window_bytes);
[[nodiscard]] std::unique_ptr<decompressor> make_decompressor(compression method, std::uint32_t window_bytes);

} // namespace phoenix::codec
