// Splits a stream of bytes into verified frames.
//
//   frame_reader reader(bounds);
//   for (;;) {
//       const auto data = co_await peer.read_some();
//       if (data.empty())
//           break;
//       reader.feed(data, [&](const received_frame& received) { handle(received); });
//   }
//
// Frames of an unknown optional kind are delivered like any other; the caller must skip them.
//
// A frame that is complete and aligned to 8 bytes in `data` is delivered without a copy. Other frames are collected in
// a buffer, which grows only with the bytes that arrive. A header alone does not allocate memory for its payload.
// Frames of kind `packed` are delivered as they are: frame_compression.hpp decompresses them.
//
// Invalid bytes cause std::system_error (errc::malformed_frame, bad_checksum, unsupported_compression, limit_exceeded),
// whose message gives their position in the stream. After that, feed() and next() throw errc::stream_lost.
#pragma once

#include <phoenix/codec/error.hpp>
#include <phoenix/codec/frame.hpp>
#include <phoenix/codec/limits.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace phoenix::codec {

class frame_reader {
public:
    explicit frame_reader(const limits& bounds);

    /// Calls `on_frame(const received_frame&)` for each frame that ends within `data`, and buffers the remaining bytes.
    /// The frame is valid until `on_frame` returns. If `on_frame` throws, the reader cannot be used again.
    template <class Handler>
    void feed(std::span<const std::byte> data, Handler&& on_frame) {
        while (const auto received = next(data)) {
            lost_ = true;
            on_frame(*received);
            lost_ = false;
        }
    }

    /// Removes the next frame from the front of `data` and returns it. If the frame is incomplete, buffers all of
    /// `data` and returns nothing. The result is valid until the next call, and only while the bytes of `data` exist.
    [[nodiscard]] std::optional<received_frame> next(std::span<const std::byte>& data);

    /// Sets the limits for the frames that follow. Only `frame_bytes_max` is used.
    void set_limits(const limits& bounds);

    /// Ignores the checksums of the frames that follow, because a cipher's tag or another checksum covers their bytes.
    void ignore_checksums() noexcept { verifies_checksums_ = false; }

    /// Number of buffered bytes of an incomplete frame.
    [[nodiscard]] std::size_t buffered() const noexcept { return delivered_ ? 0 : held_; }

    [[nodiscard]] std::size_t capacity() const noexcept { return capacity_; }

    /// Frees a buffer that has grown, unless it holds an incomplete frame, or the last result of next().
    void shrink() noexcept;

private:
    [[nodiscard]] frame_header checked_header(const std::byte* from);
    void check_packed(const frame_header& header);
    [[nodiscard]] received_frame verified(const std::byte* data, const frame_header& header);
    void gather(std::span<const std::byte>& data, std::size_t until);
    void reserve(std::size_t wanted, std::size_t most);
    void release_frame();

    [[nodiscard]] std::byte* buffer() noexcept { return reinterpret_cast<std::byte*>(words_.get()); }

    /// `at` is the offset of the wrong byte in its frame.
    [[noreturn, gnu::cold]] void refuse(errc code, std::size_t at, const std::string& expected);

    std::uint32_t frame_bytes_max_;
    bool lost_ = false;
    bool verifies_checksums_ = true;
    /// True if the last call returned the buffered frame.
    bool delivered_ = false;
    /// Position of the current frame in the stream.
    std::uint64_t position_ = 0;

    std::unique_ptr<std::uint64_t[]> words_;
    std::size_t capacity_ = 0;
    std::size_t held_ = 0;
    /// Valid once the buffer holds a whole header.
    frame_header header_;
};

} // namespace phoenix::codec
