#include <phoenix/codec/frame_compression.hpp>

#include <phoenix/codec/detail/lengths.hpp>
#include <phoenix/codec/error.hpp>
#include <phoenix/config.hpp>

#include <utility>

namespace phoenix::codec {

frame compressible(frame original) {
    // Smaller frames have too few entries to gain anything.
    constexpr std::size_t bytes_min = 512;
    const bool has_ends =
        original.kind() == frame_kind::batch || original.kind() == frame_kind::transfer_objects;
    if (!has_ends || original.payload().size() < bytes_min) {
        return original;
    }
    frame converted = detail::with_lengths(original);
    return converted.empty() ? std::move(original) : std::move(converted);
}

frame pack(compressor& with, compression method, std::span<const std::byte> raw) {
    PHOENIX_ASSERT(!raw.empty() && raw.size() % 8 == 0 && raw.size() <= compressed_block_max,
                   "a packed frame contains 8 bytes to 64 KiB", raw.size());
    const std::size_t room = compressed_bytes_max(raw.size());
    auto words = std::make_shared_for_overwrite<std::uint64_t[]>(frame_bytes(room) / 8);
    const std::size_t size =
        with.compress(raw, {reinterpret_cast<std::byte*>(words.get()) + frame_header::size, room});
    return frame::seal_packed(std::move(words), method, static_cast<std::uint32_t>(size),
                              static_cast<std::uint32_t>(raw.size()));
}

void frame_decompressor::unpack(const received_frame& packed) {
    PHOENIX_ASSERT(unpacked_.empty(), "all frames are taken before the next are unpacked", unpacked_.size());
    const frame_header& header = packed.header();
    if (header.compression != method_) {
        // The peer has begun a new stream with an empty window.
        from_ = make_decompressor(header.compression, window_bytes_);
        method_ = header.compression;
    }
    unpacked_ = from_->decompress(packed.payload(), header.raw_length);
}

std::optional<received_frame> frame_decompressor::next() {
    restored_ = {};
    if (unpacked_.empty()) {
        return std::nullopt;
    }
    const std::optional<received_frame> received = reader_.next(unpacked_);
    if (!received) {
        return std::nullopt;
    }
    if (received->kind() == frame_kind::packed) {
        throw_error(errc::bad_compression, "expected no packed frame inside of a packed frame");
    }
    if (received->kind() == frame_kind::packed_batch || received->kind() == frame_kind::packed_objects) {
        restored_ = detail::with_ends(*received);
        return restored_;
    }
    return received;
}

} // namespace phoenix::codec
