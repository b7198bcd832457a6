// Decompresses arbitrary frames of kind `packed`, and reads the inner frames.
//
// The mutator makes valid streams with each compression method, and changes the payloads and headers of their frames.
// It corrects the checksums, so that the changed frames reach the decompressors. At exit, the target prints the numbers
// of unpacked and refused frames for each method.
#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/detail/frame_compression.hpp>
#include <phoenix/codec/error.hpp>

#include "../codec/random_frames.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <random>
#include <span>
#include <system_error>
#include <vector>

extern "C" std::size_t LLVMFuzzerMutate(std::uint8_t* data, std::size_t size, std::size_t max_size);

namespace {

using namespace phoenix::codec;

constexpr limits reading{.frame_bytes_max = 64 * 1024};
constexpr std::uint32_t window = 16 * 1024;

void expect(bool holds) {
    if (!holds) {
        __builtin_trap();
    }
}

struct tally {
    std::array<std::uint64_t, 5> unpacked{};
    std::array<std::uint64_t, 5> refused{};

    ~tally() {
        for (std::size_t number = 1; number < unpacked.size(); ++number) {
            const auto name = to_string(static_cast<compression>(number));
            std::fprintf(stderr, "%-8.*s %12llu unpacked %12llu refused\n", static_cast<int>(name.size()),
                         name.data(), static_cast<unsigned long long>(unpacked[number]),
                         static_cast<unsigned long long>(refused[number]));
        }
    }
};

tally counted;

void unpack(frame_decompressor& inner, const received_frame& received) {
    const auto method = static_cast<std::size_t>(received.header().compression);
    try {
        inner.unpack(received);
    } catch (const std::system_error&) {
        ++counted.refused[method];
        throw;
    }
    ++counted.unpacked[method];
    while (const auto frame = inner.next()) {
        expect(frame->payload().size() <= reading.frame_bytes_max);
        expect(frame->kind() != frame_kind::packed);
        expect(reinterpret_cast<std::uintptr_t>(frame->payload().data()) % 8 == 0);
    }
}

using bytes = std::vector<std::uint8_t>;

void append(bytes& out, const frame& added) {
    const auto* const from = reinterpret_cast<const std::uint8_t*>(added.bytes().data());
    out.insert(out.end(), from, from + added.bytes().size());
}

/// Appends a valid stream of packed frames.
void append_stream(bytes& out, testing::random_frames& from) {
    const auto method = static_cast<compression>(1 + from.below(4));
    if (!is_supported(method)) {
        return;
    }
    const auto with = make_compressor(method, window);
    for (std::size_t left = 1 + from.below(4); left > 0; --left) {
        const frame inner = compressible(testing::some_frame(from));
        append(out, pack(*with, method, inner.bytes()));
    }
}

/// Appends a frame with the given payload and header. Sometimes alters the header first.
void append_changed(bytes& out, frame_header header, std::span<const std::uint8_t> payload,
                    std::minstd_rand& random) {
    header.length = static_cast<std::uint32_t>(payload.size());
    if (random() % 4 == 0) {
        header.raw_length = static_cast<std::uint32_t>(8 * (random() % 9000));
    }
    if (random() % 8 == 0) {
        header.compression = static_cast<compression>(random() % 6);
    }
    const std::size_t begin = out.size();
    out.resize(begin + frame_bytes(payload.size()));
    auto* const to = reinterpret_cast<std::byte*>(out.data() + begin);
    header.write(to);
    if (!payload.empty()) {
        std::memcpy(to + frame_header::size, payload.data(), payload.size());
    }
    header.crc = crc32c({to + 4, frame_header::size - 4 + payload.size()});
    header.write(to);
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    frame_reader outer(reading);
    frame_decompressor inner(reading, window);
    try {
        outer.feed(std::as_bytes(std::span(data, size)), [&](const received_frame& received) {
            if (received.kind() == frame_kind::packed) {
                unpack(inner, received);
            }
        });
    } catch (const std::system_error& e) {
        expect(e.code().category() == category());
    }
    return 0;
}

extern "C" std::size_t LLVMFuzzerCustomMutator(std::uint8_t* data, std::size_t size, std::size_t max_size,
                                               unsigned int seed) {
    std::minstd_rand random(seed);
    testing::random_frames from(random());
    if (random() % 16 == 0) {
        return LLVMFuzzerMutate(data, size, max_size);
    }
    bytes out;
    if (size < frame_header::size || random() % 8 == 0) {
        append_stream(out, from);
        out.insert(out.end(), data, data + size);
    } else {
        std::vector<std::size_t> starts;
        for (std::size_t at = 0; at + frame_header::size <= size;) {
            starts.push_back(at);
            at += frame_bytes(frame_header::read(reinterpret_cast<const std::byte*>(data + at)).length);
        }
        const std::size_t chosen = starts[random() % starts.size()];
        const auto header = frame_header::read(reinterpret_cast<const std::byte*>(data + chosen));
        const std::size_t begin = chosen + frame_header::size;
        const std::size_t length = std::min<std::size_t>(header.length, size - begin);
        bytes payload(data + begin, data + begin + length);
        payload.resize(length + 64);
        payload.resize(LLVMFuzzerMutate(payload.data(), length, payload.size()));
        out.assign(data, data + chosen);
        append_changed(out, header, payload, random);
        const std::size_t end = std::min(size, chosen + frame_bytes(header.length));
        out.insert(out.end(), data + end, data + size);
    }
    const std::size_t kept = std::min(out.size(), max_size);
    if (kept > 0) {
        std::memcpy(data, out.data(), kept);
    }
    return kept;
}
