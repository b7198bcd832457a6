// Snappy: each block is compressed alone, since the format has no window.
#include <phoenix/config.hpp>

#include "methods.hpp"

#include <fmt/format.h>

#if PHOENIX_HAS_SNAPPY

#include <algorithm>
#include <vector>

#include <snappy.h>

namespace phoenix::codec::detail {

namespace {

class snappy_compressor final : public compressor {
public:
    [[nodiscard]] std::size_t compress(std::span<const std::byte> raw, std::span<std::byte> out) override {
        PHOENIX_ASSERT(out.size() >= ::snappy::MaxCompressedLength(raw.size()),
                       "the output has room for every compressed block", raw.size(), out.size());
        std::size_t size = 0;
        ::snappy::RawCompress(reinterpret_cast<const char*>(raw.data()), raw.size(),
                              reinterpret_cast<char*>(out.data()), &size);
        return size;
    }
};

class snappy_decompressor final : public decompressor {
public:
    [[nodiscard]] std::span<const std::byte> decompress(std::span<const std::byte> packed,
                                                        std::uint32_t raw_length) override {
        const auto* const from = reinterpret_cast<const char*>(packed.data());
        std::size_t size = 0;
        if (!::snappy::GetUncompressedLength(from, packed.size(), &size) || size != raw_length) {
            refuse_block(compression::snappy, raw_length, fmt::format("{} bytes", size));
        }
        out_.resize(std::max<std::size_t>(out_.size(), raw_length));
        if (!::snappy::RawUncompress(from, packed.size(), reinterpret_cast<char*>(out_.data()))) {
            refuse_block(compression::snappy, raw_length, "damaged data");
        }
        return {out_.data(), raw_length};
    }

private:
    std::vector<std::byte> out_;
};

} // namespace

std::unique_ptr<compressor> make_snappy_compressor(std::uint32_t /*window_bytes*/) {
    return std::make_unique<snappy_compressor>();
}

std::unique_ptr<decompressor> make_snappy_decompressor(std::uint32_t /*window_bytes*/) {
    return std::make_unique<snappy_decompressor>();
}

} // namespace phoenix::codec::detail

#endif
