#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/compressor.hpp>
#include <phoenix/codec/error.hpp>

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <string>
#include <system_error>

namespace phoenix::codec {

namespace {

constexpr std::uint32_t state_magic = 0x01'53'58'50;
constexpr std::uint32_t state_window_bytes = 64 * 1024;

[[noreturn]] void refuse_state(const std::string& reason) {
    throw_error(errc::malformed_state, "decompressing a state: " + reason);
}

void expect_available(compression algorithm) {
    if (!is_available(algorithm)) {
        const std::string name(to_string(algorithm));
        throw_error(
            errc::unsupported_compression,
            "expected a compression algorithm that this build has, found " +
                (name.empty() ? fmt::format("number {}", static_cast<int>(algorithm)) : name) +
                ". Use a build of Phoenix with this algorithm, or compress with zlib, which every build has");
    }
}

template <class Number>
void append_state_field(std::vector<std::byte>& out, Number value) {
    const std::size_t offset = out.size();
    out.resize(offset + sizeof(value));
    std::memcpy(out.data() + offset, &value, sizeof(value));
}

/// Removes `count` bytes from the front of `in`, and returns them.
[[nodiscard]] std::span<const std::byte> take_state_bytes(std::span<const std::byte>& in, std::size_t count) {
    if (in.size() < count) {
        refuse_state(fmt::format("expected {} more bytes, found {}", count, in.size()));
    }
    const std::span<const std::byte> taken = in.first(count);
    in = in.subspan(count);
    return taken;
}

template <class Number>
[[nodiscard]] Number take_state_field(std::span<const std::byte>& in) {
    Number value{};
    std::memcpy(&value, take_state_bytes(in, sizeof(value)).data(), sizeof(value));
    return value;
}

[[nodiscard]] std::vector<std::byte> wrap_state(compression algorithm, std::uint64_t length,
                                                std::span<const std::byte> content) {
    std::vector<std::byte> out;
    out.reserve(content.size() + state_overhead_bytes);
    append_state_field(out, state_magic);
    append_state_field(out, algorithm);
    append_state_field(out, length);
    out.insert(out.end(), content.begin(), content.end());
    append_state_field(out, crc32c(out));
    return out;
}

[[nodiscard]] std::vector<std::byte> compress_blocks(std::span<const std::byte> state,
                                                     compression algorithm) {
    const std::unique_ptr<compressor> stream = make_compressor(algorithm, state_window_bytes);
    const std::size_t block_bytes = std::min<std::size_t>(state.size(), compressed_block_max);
    std::vector<std::byte> buffer(compressed_bytes_max(block_bytes));
    std::vector<std::byte> out;
    while (!state.empty()) {
        const std::size_t size =
            stream->compress(take_state_bytes(state, std::min(state.size(), block_bytes)), buffer);
        append_state_field(out, static_cast<std::uint32_t>(size));
        out.insert(out.end(), buffer.data(), buffer.data() + size);
    }
    return out;
}

[[nodiscard]] std::vector<std::byte> decompress_blocks(std::span<const std::byte>& in, compression algorithm,
                                                       std::size_t length) {
    if (algorithm == compression::none) {
        const std::span<const std::byte> state = take_state_bytes(in, length);
        return {state.begin(), state.end()};
    }
    const std::unique_ptr<decompressor> stream = make_decompressor(algorithm, state_window_bytes);
    std::vector<std::byte> state;
    while (state.size() < length) {
        const auto size = take_state_field<std::uint32_t>(in);
        const auto expected =
            static_cast<std::uint32_t>(std::min<std::size_t>(length - state.size(), compressed_block_max));
        if (size > compressed_bytes_max(expected)) {
            refuse_state(fmt::format("expected a block of at most {} bytes, found {}",
                                     compressed_bytes_max(expected), size));
        }
        const std::span<const std::byte> block = take_state_bytes(in, size);
        try {
            const std::span<const std::byte> raw = stream->decompress(block, expected);
            state.insert(state.end(), raw.begin(), raw.end());
        } catch (const std::system_error&) {
            refuse_state(fmt::format("expected {} bytes compressed with {}, found an invalid block", expected,
                                     to_string(algorithm)));
        }
    }
    return state;
}

} // namespace

bool is_available(compression algorithm) noexcept {
    return algorithm == compression::none || is_supported(algorithm);
}

bool is_worth_compressing(std::span<const std::byte> state) noexcept {
    constexpr std::size_t bytes_min = 1000;
    if (state.size() < bytes_min) {
        return false;
    }
    constexpr std::size_t runs = 25;
    constexpr std::size_t run_bytes = bytes_min / runs;
    std::array<std::size_t, 256> counts{};
    std::size_t equal_pairs = 0;
    for (std::size_t run = 0; run < runs; ++run) {
        for (const std::byte each : state.subspan(run * (state.size() / runs), run_bytes)) {
            equal_pairs += counts[std::to_integer<std::size_t>(each)]++;
        }
    }
    // In random data, one pair of bytes in 256 is equal. The margin is about ten standard deviations.
    constexpr std::size_t pairs_if_random = bytes_min * (bytes_min - 1) / 2 / 256;
    return equal_pairs > pairs_if_random + pairs_if_random / 4;
}

compression select_compression_algorithm(std::span<const std::byte> state, compression_goal goal) noexcept {
    if (!is_worth_compressing(state)) {
        return compression::none;
    }
    for (const compression fast : {compression::lz4, compression::snappy}) {
        if (goal == compression_goal::speed && is_supported(fast)) {
            return fast;
        }
    }
    return goal != compression_goal::portability && is_supported(compression::zstd) ? compression::zstd
                                                                                    : compression::zlib;
}

std::vector<std::byte> compress_state(std::span<const std::byte> state, compression algorithm) {
    expect_available(algorithm);
    if (algorithm != compression::none) {
        const std::vector<std::byte> blocks = compress_blocks(state, algorithm);
        if (blocks.size() < state.size()) {
            return wrap_state(algorithm, state.size(), blocks);
        }
    }
    return wrap_state(compression::none, state.size(), state);
}

std::vector<std::byte> decompress_state(std::span<const std::byte> compressed, std::size_t bytes_max) {
    if (compressed.size() < state_overhead_bytes) {
        refuse_state(
            fmt::format("expected at least {} bytes, found {}", state_overhead_bytes, compressed.size()));
    }
    std::span<const std::byte> in = take_state_bytes(compressed, compressed.size() - sizeof(std::uint32_t));
    const std::uint32_t checksum = crc32c(in);
    if (take_state_field<std::uint32_t>(in) != state_magic) {
        refuse_state("expected \"PXS\" and the version 1 at the start, found other bytes");
    }
    // The checksum comes first, so that damage is never mistaken for a missing algorithm or a large state.
    if (const auto stored = take_state_field<std::uint32_t>(compressed); stored != checksum) {
        refuse_state(fmt::format("expected the checksum {}, found {}", stored, checksum));
    }
    const auto algorithm = take_state_field<compression>(in);
    expect_available(algorithm);
    const auto length = take_state_field<std::uint64_t>(in);
    if (length > bytes_max) {
        throw_error(
            errc::limit_exceeded,
            fmt::format("decompressing a state: expected at most {} bytes, found {}", bytes_max, length));
    }
    std::vector<std::byte> state = decompress_blocks(in, algorithm, length);
    if (!in.empty()) {
        refuse_state(fmt::format("expected the end, found {} more bytes", in.size()));
    }
    return state;
}

} // namespace phoenix::codec
