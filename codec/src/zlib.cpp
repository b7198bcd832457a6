// zlib: one raw deflate stream for each direction, at level 1. Each block ends with a sync flush. The last four bytes
// of a flush are always the same, and are not sent.
#include <zlib.h>

#include <phoenix/config.hpp>

#include "methods.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <new>
#include <vector>

namespace phoenix::codec::detail {

namespace {

constexpr std::array<std::byte, 4> flush_mark{std::byte{0}, std::byte{0}, std::byte{0xff}, std::byte{0xff}};

/// Returns the binary logarithm of the window's size (at most 15), negated. A negative value tells zlib to omit its
/// header and checksum.
[[nodiscard]] int window_bits(std::uint32_t window_bytes) noexcept {
    return -std::min(log2_of(window_bytes), MAX_WBITS);
}

void feed_input(z_stream& state, std::span<const std::byte> from) noexcept {
    // zlib does not change its input, but its interface lacks the const.
    state.next_in = const_cast<Bytef*>(reinterpret_cast<const Bytef*>(from.data()));
    state.avail_in = static_cast<uInt>(from.size());
}

class zlib_compressor final : public compressor {
public:
    explicit zlib_compressor(std::uint32_t window_bytes) {
        if (deflateInit2(&state_, Z_BEST_SPEED, Z_DEFLATED, window_bits(window_bytes), MAX_MEM_LEVEL - 1,
                         Z_DEFAULT_STRATEGY) != Z_OK) {
            throw std::bad_alloc();
        }
    }

    ~zlib_compressor() override { deflateEnd(&state_); }

    [[nodiscard]] std::size_t compress(std::span<const std::byte> raw, std::span<std::byte> out) override {
        feed_input(state_, raw);
        state_.next_out = reinterpret_cast<Bytef*>(out.data());
        state_.avail_out = static_cast<uInt>(out.size());
        const int code = deflate(&state_, Z_SYNC_FLUSH);
        PHOENIX_ASSERT(code == Z_OK && state_.avail_in == 0 && state_.avail_out > 0,
                       "zlib compresses a block completely", code, state_.avail_in, state_.avail_out);
        return out.size() - state_.avail_out - flush_mark.size();
    }

private:
    z_stream state_{};
};

class zlib_decompressor final : public decompressor {
public:
    explicit zlib_decompressor(std::uint32_t window_bytes) {
        if (inflateInit2(&state_, window_bits(window_bytes)) != Z_OK) {
            throw std::bad_alloc();
        }
    }

    ~zlib_decompressor() override { inflateEnd(&state_); }

    [[nodiscard]] std::span<const std::byte> decompress(std::span<const std::byte> packed,
                                                        std::uint32_t raw_length) override {
        out_.resize(std::max<std::size_t>(out_.size(), raw_length + spare_bytes));
        state_.next_out = reinterpret_cast<Bytef*>(out_.data());
        state_.avail_out = raw_length + spare_bytes;
        for (const std::span<const std::byte> part : {packed, std::span<const std::byte>(flush_mark)}) {
            feed_input(state_, part);
            const int code = inflate(&state_, Z_SYNC_FLUSH);
            if ((code != Z_OK && code != Z_BUF_ERROR) || state_.avail_in > 0) {
                refuse_block(compression::zlib, raw_length,
                             state_.msg != nullptr ? state_.msg : "a longer block, or the end of the stream");
            }
        }
        if (state_.avail_out != spare_bytes) {
            refuse_block(compression::zlib, raw_length,
                         fmt::format("{} bytes", raw_length + spare_bytes - state_.avail_out));
        }
        return {out_.data(), raw_length};
    }

private:
    z_stream state_{};
    std::vector<std::byte> out_;
};

} // namespace

std::unique_ptr<compressor> make_zlib_compressor(std::uint32_t window_bytes) {
    return std::make_unique<zlib_compressor>(window_bytes);
}

std::unique_ptr<decompressor> make_zlib_decompressor(std::uint32_t window_bytes) {
    return std::make_unique<zlib_decompressor>(window_bytes);
}

} // namespace phoenix::codec::detail
