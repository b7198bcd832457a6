// lz4: blocks in the LZ4 block format. Each block may refer to the window, which is the data just before the block.
#include <phoenix/config.hpp>

#include "methods.hpp"

#include <fmt/format.h>

#if PHOENIX_HAS_LZ4

#include <algorithm>
#include <cstring>
#include <vector>

#include <lz4.h>

namespace phoenix::codec::detail {

namespace {

/// Maximum size of the window that LZ4 can use.
constexpr std::uint32_t lz4_window_max = 64 * 1024;

/// The latest bytes of a stream in contiguous memory: a window, and the blocks after it.
class lz4_history {
public:
    explicit lz4_history(std::uint32_t window_bytes)
        : window_(std::min(window_bytes, lz4_window_max)), bytes_(window_ + 2 * compressed_block_max) {}

    [[nodiscard]] bool has_room(std::size_t size) const noexcept { return used_ + size <= bytes_.size(); }

    [[nodiscard]] std::size_t window() const noexcept { return window_; }

    [[nodiscard]] std::size_t used() const noexcept { return used_; }

    void set_used(std::size_t used) noexcept { used_ = used; }

    [[nodiscard]] char* begin() noexcept { return reinterpret_cast<char*>(bytes_.data()); }

    [[nodiscard]] char* end() noexcept { return begin() + used_; }

private:
    std::size_t window_;
    std::vector<std::byte> bytes_;
    std::size_t used_ = 0;
};

class lz4_compressor final : public compressor {
public:
    explicit lz4_compressor(std::uint32_t window_bytes) : history_(window_bytes) {
        LZ4_initStream(&state_, sizeof state_);
    }

    [[nodiscard]] std::size_t compress(std::span<const std::byte> raw, std::span<std::byte> out) override {
        // LZ4 can refer to up to 64 KiB of earlier bytes. If the window is smaller, older bytes must be dropped first.
        if (!history_.has_room(raw.size()) || history_.window() < lz4_window_max) {
            const int kept = LZ4_saveDict(&state_, history_.begin(), static_cast<int>(history_.window()));
            history_.set_used(static_cast<std::size_t>(kept));
        }
        PHOENIX_ASSERT(history_.has_room(raw.size()), "a block fits after the window", raw.size());
        char* const from = history_.end();
        std::memcpy(from, raw.data(), raw.size());
        const int size =
            LZ4_compress_fast_continue(&state_, from, reinterpret_cast<char*>(out.data()),
                                       static_cast<int>(raw.size()), static_cast<int>(out.size()), 1);
        PHOENIX_ASSERT(size > 0, "the output has room for every compressed block", raw.size(), out.size());
        history_.set_used(history_.used() + raw.size());
        return static_cast<std::size_t>(size);
    }

private:
    lz4_history history_;
    LZ4_stream_t state_;
};

class lz4_decompressor final : public decompressor {
public:
    explicit lz4_decompressor(std::uint32_t window_bytes) : history_(window_bytes) {}

    [[nodiscard]] std::span<const std::byte> decompress(std::span<const std::byte> packed,
                                                        std::uint32_t raw_length) override {
        if (!history_.has_room(raw_length)) {
            const std::size_t kept = std::min(history_.window(), history_.used());
            std::memmove(history_.begin(), history_.end() - kept, kept);
            history_.set_used(kept);
        }
        PHOENIX_ASSERT(history_.has_room(raw_length), "a block fits after the window", raw_length);
        char* const to = history_.end();
        const int size = LZ4_decompress_safe_usingDict(
            reinterpret_cast<const char*>(packed.data()), to, static_cast<int>(packed.size()),
            static_cast<int>(raw_length), history_.begin(), static_cast<int>(history_.used()));
        if (size != static_cast<int>(raw_length)) {
            refuse_block(compression::lz4, raw_length,
                         size < 0 ? "damaged or longer data" : fmt::format("{} bytes", size));
        }
        history_.set_used(history_.used() + raw_length);
        return {reinterpret_cast<const std::byte*>(to), raw_length};
    }

private:
    lz4_history history_;
};

} // namespace

std::unique_ptr<compressor> make_lz4_compressor(std::uint32_t window_bytes) {
    return std::make_unique<lz4_compressor>(window_bytes);
}

std::unique_ptr<decompressor> make_lz4_decompressor(std::uint32_t window_bytes) {
    return std::make_unique<lz4_decompressor>(window_bytes);
}

} // namespace phoenix::codec::detail

#endif
