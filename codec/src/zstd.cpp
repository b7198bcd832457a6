// zstd: one endless frame of the Zstandard format for each direction, at level 1. Each block is flushed.
#include <phoenix/config.hpp>

#include "methods.hpp"

#include <fmt/format.h>

#if PHOENIX_HAS_ZSTD

#include <algorithm>
#include <new>
#include <vector>

#include <zstd.h>

namespace phoenix::codec::detail {

namespace {

class zstd_compressor final : public compressor {
public:
    explicit zstd_compressor(std::uint32_t window_bytes) : state_(ZSTD_createCCtx()) {
        if (state_ == nullptr) {
            throw std::bad_alloc();
        }
        set(ZSTD_c_compressionLevel, 1);
        set(ZSTD_c_windowLog, log2_of(window_bytes));
    }

    [[nodiscard]] std::size_t compress(std::span<const std::byte> raw, std::span<std::byte> out) override {
        ZSTD_inBuffer from{raw.data(), raw.size(), 0};
        ZSTD_outBuffer to{out.data(), out.size(), 0};
        const std::size_t left = ZSTD_compressStream2(state_.get(), &to, &from, ZSTD_e_flush);
        if (ZSTD_isError(left) != 0) {
            throw std::bad_alloc(); // Only a lack of memory can make this fail.
        }
        PHOENIX_ASSERT(left == 0 && from.pos == from.size, "zstd compresses a block completely", left,
                       from.pos, from.size);
        return to.pos;
    }

private:
    struct deleter {
        void operator()(ZSTD_CCtx* state) const noexcept { ZSTD_freeCCtx(state); }
    };

    void set(ZSTD_cParameter which, int value) {
        const std::size_t code = ZSTD_CCtx_setParameter(state_.get(), which, value);
        PHOENIX_ASSERT(ZSTD_isError(code) == 0, "zstd accepts the parameter", static_cast<int>(which), value);
    }

    std::unique_ptr<ZSTD_CCtx, deleter> state_;
};

class zstd_decompressor final : public decompressor {
public:
    explicit zstd_decompressor(std::uint32_t window_bytes) : state_(ZSTD_createDCtx()) {
        if (state_ == nullptr) {
            throw std::bad_alloc();
        }
        // If the data needs a larger window, zstd refuses the data before allocating memory for that window.
        const std::size_t code =
            ZSTD_DCtx_setParameter(state_.get(), ZSTD_d_windowLogMax, log2_of(window_bytes));
        PHOENIX_ASSERT(ZSTD_isError(code) == 0, "zstd accepts the window", window_bytes);
    }

    [[nodiscard]] std::span<const std::byte> decompress(std::span<const std::byte> packed,
                                                        std::uint32_t raw_length) override {
        out_.resize(std::max<std::size_t>(out_.size(), raw_length + spare_bytes));
        ZSTD_inBuffer from{packed.data(), packed.size(), 0};
        ZSTD_outBuffer to{out_.data(), raw_length + spare_bytes, 0};
        for (std::size_t before = 1; before != from.pos + to.pos;) {
            before = from.pos + to.pos;
            const std::size_t code = ZSTD_decompressStream(state_.get(), &to, &from);
            if (ZSTD_isError(code) != 0) {
                refuse_block(compression::zstd, raw_length, ZSTD_getErrorName(code));
            }
        }
        if (from.pos != from.size || to.pos != raw_length) {
            refuse_block(compression::zstd, raw_length,
                         from.pos != from.size ? "a longer block" : fmt::format("{} bytes", to.pos));
        }
        return {out_.data(), raw_length};
    }

private:
    struct deleter {
        void operator()(ZSTD_DCtx* state) const noexcept { ZSTD_freeDCtx(state); }
    };

    std::unique_ptr<ZSTD_DCtx, deleter> state_;
    std::vector<std::byte> out_;
};

} // namespace

std::unique_ptr<compressor> make_zstd_compressor(std::uint32_t window_bytes) {
    return std::make_unique<zstd_compressor>(window_bytes);
}

std::unique_ptr<decompressor> make_zstd_decompressor(std::uint32_t window_bytes) {
    return std::make_unique<zstd_decompressor>(window_bytes);
}

} // namespace phoenix::codec::detail

#endif
