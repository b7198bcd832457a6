// Packs frames into compressed frames of kind `packed`, and unpacks them.
//
//   const auto with = make_compressor(compression::lz4, window_bytes);
//   peer.queue(pack(*with, compression::lz4, bytes));    // the next bytes of a stream of frames
//
//   frame_decompressor in(bounds, window_bytes);
//   in.unpack(received);                                 // a frame of kind `packed`
//   while (const auto inner = in.next()) { handle(*inner); }
//
// The unpacked bytes of a connection form a stream of frames, the same as without compression. A frame may begin in one
// packed frame and end in a later one. Not thread-safe.
#pragma once

#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/detail/frame_reader.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

namespace phoenix::codec {

/// Converts a frame to the form that compresses best, without changing its size. Use the result only inside packed
/// frames. On the receiving side, frame_decompressor::next() restores the original.
[[nodiscard]] frame compressible(frame original);

/// Compresses the next bytes of a stream of frames into one frame. The size of `raw` must be a multiple of 8, from 8 to
/// `compressed_block_max`. `method` must be the method that the given compressor uses.
[[nodiscard]] frame pack(compressor& with, compression method, std::span<const std::byte> raw);

/// Returns how many uncompressed bytes fit into one packed frame, given the peer's payload limit `frame_bytes_max`.
[[nodiscard]] constexpr std::size_t compressible_bytes(std::uint32_t frame_bytes_max) noexcept {
    const std::size_t fitting = (std::size_t{frame_bytes_max} - 128) / 7 * 6;
    return (fitting < compressed_block_max ? fitting : compressed_block_max) & ~std::size_t{7};
}

class frame_decompressor {
public:
    /// `bounds` limits the frames inside packed frames. `window_bytes` is the largest window that the peer may use.
    /// Memory for the window is allocated only when the first packed frame arrives.
    frame_decompressor(const limits& bounds, std::uint32_t window_bytes)
        : window_bytes_(window_bytes), reader_(bounds) {}

    /// Decompresses a frame of kind `packed`. Throws std::system_error (errc::bad_compression) if that fails.
    /// Precondition: next() has returned all frames from the previous call of unpack().
    void unpack(const received_frame& packed);

    /// Returns the next complete frame, which is valid until the next call of next() or unpack(). Throws like
    /// frame_reader::next(). Refuses nested packed frames.
    [[nodiscard]] std::optional<received_frame> next();

private:
    std::uint32_t window_bytes_;
    compression method_ = compression::none;
    std::unique_ptr<decompressor> from_;
    std::span<const std::byte> unpacked_;
    frame_reader reader_;
    /// The last frame that was restored from its compressible() form.
    frame restored_;
};

} // namespace phoenix::codec
