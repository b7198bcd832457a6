// Tests compressors, and frames that are packed with them. Hostile input must be refused before it makes the receiver
// allocate much memory.
#include <phoenix/codec/detail/batch.hpp>
#include <phoenix/codec/detail/frame_compression.hpp>

#include "allocation_count.hpp"
#include "random_source.hpp"
#include "refusal.hpp"
#include "with_header.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstring>
#include <string>
#include <vector>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(frame_compression_test)

namespace {

using testing::case_count;
using testing::random_source;
using testing::refusal;
using testing::says;
using testing::take_largest_allocation;
using testing::with_header;

constexpr std::uint32_t window = 64 * 1024;

[[nodiscard]] std::vector<compression> methods() {
    std::vector<compression> found;
    for (const auto each : {compression::zlib, compression::lz4, compression::snappy, compression::zstd}) {
        if (is_supported(each)) {
            found.push_back(each);
        }
    }
    return found;
}

[[nodiscard]] std::vector<std::byte> bytes_of(const std::string& text) {
    const auto bytes = std::as_bytes(std::span(text));
    return {bytes.begin(), bytes.end()};
}

/// Returns a JSON value of about 200 bytes, as a web application would store it.
[[nodiscard]] std::string some_json(random_source& from) {
    return R"({"id":)" + std::to_string(from.below(1'000'000)) + R"(,"name":")" + from.text(12) +
           R"(","email":")" + from.text(8) + R"(@example.org","balance":)" +
           std::to_string(from.below(100'000)) +
           R"(,"active":true,"country":"NO","tags":["new","trial"],"updated":"2026-12-0)" +
           std::to_string(1 + from.below(9)) + R"(T10:00:00Z"})";
}

[[nodiscard]] std::vector<std::byte> compressed(compressor& with, std::span<const std::byte> raw) {
    std::vector<std::byte> out(compressed_bytes_max(raw.size()));
    out.resize(with.compress(raw, out));
    return out;
}

/// Returns a block of random size that contains random bytes, a single repeated byte, or JSON.
[[nodiscard]] std::vector<std::byte> some_block(random_source& from) {
    const std::size_t size = 1 + from.below(from.coin() ? 400 : compressed_block_max);
    if (from.below(3) == 0) {
        return from.bytes(size);
    }
    if (from.below(3) == 0) {
        return std::vector<std::byte>(size, static_cast<std::byte>(from.below(256)));
    }
    std::string text;
    while (text.size() < size) {
        text += some_json(from);
    }
    text.resize(size);
    return bytes_of(text);
}

[[nodiscard]] frame batch_of(std::vector<std::byte> payload) {
    return frame::of(frame_kind::batch, lane::bulk, payload);
}

[[nodiscard]] std::string refusal_of(errc expected, std::span<const std::byte> stream) {
    return refusal(expected, [&] {
        frame_reader reader(limits{});
        frame_decompressor inner(limits{}, window);
        reader.feed(stream, [&](const received_frame& received) {
            inner.unpack(received);
            while (inner.next()) {
            }
        });
    });
}

} // namespace

BOOST_AUTO_TEST_CASE(every_stream_of_blocks_is_restored) {
    random_source from;
    for (const compression method : methods()) {
        for (std::size_t left = case_count(20); left > 0; --left) {
            // The receiver may have a larger window than the sender uses.
            const auto ours = static_cast<std::uint32_t>(compression_window_min << from.below(9));
            const auto theirs = static_cast<std::uint32_t>(ours << from.below(3));
            const auto out = make_compressor(method, ours);
            const auto in = make_decompressor(method, theirs);
            std::vector<std::byte> earlier;
            for (std::size_t blocks = 1 + from.below(12); blocks > 0; --blocks) {
                std::vector<std::byte> raw =
                    from.below(4) == 0 && !earlier.empty() ? earlier : some_block(from);
                const std::vector<std::byte> packed = compressed(*out, raw);
                const auto again = in->decompress(packed, static_cast<std::uint32_t>(raw.size()));
                BOOST_REQUIRE(std::ranges::equal(again, raw));
                earlier = std::move(raw);
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(small_blocks_compress_better_if_they_share_a_window) {
    random_source from;
    for (const compression method : methods()) {
        const auto stream = make_compressor(method, window);
        std::size_t raw = 0;
        std::size_t alone = 0;
        std::size_t shared = 0;
        for (int count = 0; count < 100; ++count) {
            const std::vector<std::byte> value = bytes_of(some_json(from));
            raw += value.size();
            alone += compressed(*make_compressor(method, window), value).size();
            shared += compressed(*stream, value).size();
        }
        BOOST_TEST_MESSAGE(to_string(method) << ": " << raw << " bytes, compressed one by one " << alone
                                             << ", as a stream " << shared);
        if (method != compression::snappy) {
            BOOST_TEST(2 * shared < raw);
            BOOST_TEST(3 * shared < 2 * alone);
        }
    }
}

BOOST_AUTO_TEST_CASE(frames_are_restored_no_matter_how_the_stream_is_cut_into_packed_frames) {
    random_source from;
    for (const compression method : methods()) {
        for (std::size_t left = case_count(10); left > 0; --left) {
            std::vector<frame> sent;
            std::vector<std::byte> stream;
            for (std::size_t count = 1 + from.below(20); count > 0; --count) {
                sent.push_back(from.below(4) == 0 ? batch_of(from.bytes(from.below(200'000)))
                                                  : testing::some_frame(from));
                stream.insert(stream.end(), sent.back().bytes().begin(), sent.back().bytes().end());
            }
            const auto with = make_compressor(method, window);
            frame_reader outer(limits{});
            frame_decompressor inner(limits{}, window);
            std::vector<frame> arrived;
            for (std::size_t at = 0; at < stream.size();) {
                const std::size_t size =
                    std::min(stream.size() - at, 8 * (1 + from.below(compressed_block_max / 8)));
                const frame packed = pack(*with, method, std::span(stream).subspan(at, size));
                at += size;
                outer.feed(packed.bytes(), [&](const received_frame& received) {
                    inner.unpack(received);
                    while (const auto each = inner.next()) {
                        BOOST_TEST(reinterpret_cast<std::uintptr_t>(each->payload().data()) % 8 == 0U);
                        arrived.push_back(each->share());
                    }
                });
            }
            BOOST_TEST(std::ranges::equal(sent, arrived, [](const frame& a, const frame& b) {
                return std::ranges::equal(a.bytes(), b.bytes());
            }));
        }
    }
}

BOOST_AUTO_TEST_CASE(lengths_compress_better_than_end_positions) {
    random_source from;
    entries_writer entries(limits{});
    const auto fill = [&]() -> entries_writer& {
        for (int key = 100'000; key < 101'000; ++key) {
            entries.add(7, bytes_of("user:" + std::to_string(key)),
                        bytes_of("visits " + std::to_string(from.below(20))));
        }
        return entries;
    };
    for (const compression method : methods()) {
        for (const frame& sent :
             {fill().finish({.origin = {1, 1}, .first = 1, .last = 1}), fill().finish(1, 1)}) {
            const frame plain = pack(*make_compressor(method, window), method, sent.bytes());
            const frame packed = pack(*make_compressor(method, window), method, compressible(sent).bytes());
            BOOST_TEST_MESSAGE(to_string(method)
                               << ": " << packed.bytes().size() << " of " << plain.bytes().size());
            BOOST_TEST(packed.bytes().size() < plain.bytes().size() * 3 / 4, to_string(method));
            frame_decompressor inner(limits{}, window);
            inner.unpack(packed);
            BOOST_TEST(std::ranges::equal(inner.next().value().bytes(), sent.bytes()));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_damaged_batch_is_unpacked_as_it_was_sent) {
    random_source from;
    entries_writer entries(limits{});
    for (int key = 100; key < 140; ++key) {
        entries.add(7, bytes_of(std::to_string(key)), from.bytes(from.below(8)));
    }
    const frame whole = entries.finish({.origin = {1, 1}, .first = 1, .last = 1});
    const auto with = make_compressor(compression::zlib, window);
    frame_decompressor inner(limits{}, window);
    // Overwrite offsets with small numbers, so that the batch's columns overlap each other or the FlatBuffers table.
    for (std::size_t at = 0; at < 160; at += 4) {
        for (std::size_t number = 0; number < 256; number += 4) {
            std::vector<std::byte> payload(whole.payload().begin(), whole.payload().end());
            payload[at] = static_cast<std::byte>(number);
            payload[at + 1] = {};
            const frame sent = frame::of(frame_kind::batch, lane::bulk, payload);
            const frame packed = pack(*with, compression::zlib, compressible(sent).bytes());
            inner.unpack(packed);
            BOOST_TEST_REQUIRE(std::ranges::equal(inner.next().value().bytes(), sent.bytes()),
                               at << ": " << number);
        }
    }
}

BOOST_AUTO_TEST_CASE(packing_does_not_hide_a_bit_that_flipped_in_the_memory_of_a_batch) {
    entries_writer entries(limits{});
    entries.add(7, bytes_of("basket"), bytes_of(std::string(1000, 'x')));
    const frame sent = entries.finish({.origin = {1, 1}, .first = 1, .last = 1});
    const_cast<std::byte&>(sent.payload()[500]) ^= std::byte{1};
    frame_decompressor inner(limits{}, window);
    inner.unpack(
        pack(*make_compressor(compression::zlib, window), compression::zlib, compressible(sent).bytes()));
    (void)refusal(errc::bad_checksum, [&] { (void)inner.next(); });
}

BOOST_AUTO_TEST_CASE(a_change_of_method_begins_a_new_stream) {
    frame_decompressor inner(limits{}, window);
    std::uint64_t token = 0;
    for (int round = 0; round < 3; ++round) {
        for (const compression method : methods()) {
            const frame sent = encode(ping{++token});
            inner.unpack(pack(*make_compressor(method, window), method, sent.bytes()));
            const auto received = inner.next();
            BOOST_TEST_REQUIRE(received.has_value());
            BOOST_TEST(std::ranges::equal(received->bytes(), sent.bytes()));
            BOOST_TEST(!inner.next().has_value());
        }
    }
}

BOOST_AUTO_TEST_CASE(trap_decompression_bomb) {
    // The frame contains a large block of zeros, but its header announces only 8 uncompressed bytes.
    const std::vector<std::byte> zeros(compressed_block_max);
    for (const compression method : methods()) {
        const frame bomb = pack(*make_compressor(method, window), method, zeros);
        const auto small = with_header(bomb, [](frame_header& header) { header.raw_length = 8; });
        (void)take_largest_allocation();
        (void)refusal_of(errc::bad_compression, small);
        // The largest allocation is the decompressor's window, whose size does not depend on the block.
        BOOST_TEST(take_largest_allocation() <= window + 2 * compressed_block_max);

        // Impossible sizes and compression ratios are refused before any payload arrives.
        const auto header_refusal = [&](errc expected, void (*change)(frame_header&)) {
            const std::vector<std::byte> bytes = with_header(bomb, change);
            const std::string text = refusal_of(expected, std::span(bytes).first(frame_header::size));
            BOOST_TEST(take_largest_allocation() < 4096U);
            return text;
        };
        (void)take_largest_allocation();
        BOOST_TEST(says(header_refusal(errc::limit_exceeded,
                                       [](frame_header& header) {
                                           header.length = 60'000;
                                           header.raw_length = compressed_block_max + 8;
                                       }),
                        "raw_length of at most 65536 for 60000 bytes of " + std::string(to_string(method))));
        BOOST_TEST(says(header_refusal(errc::limit_exceeded,
                                       [](frame_header& header) {
                                           header.length = 3;
                                           header.raw_length = compressed_block_max;
                                       }),
                        "for 3 bytes of"));
        BOOST_TEST(
            says(header_refusal(errc::malformed_frame, [](frame_header& header) { header.raw_length = 12; }),
                 "a positive multiple of 8, found 12"));
    }
}

BOOST_AUTO_TEST_CASE(a_window_above_the_limit_is_refused) {
    random_source from;
    if (!is_supported(compression::zstd)) {
        return;
    }
    const auto wide = make_compressor(compression::zstd, compression_window_max);
    const auto narrow = make_decompressor(compression::zstd, compression_window_min);
    const std::vector<std::byte> packed = compressed(*wide, from.bytes(100));
    (void)take_largest_allocation();
    BOOST_TEST(says(refusal(errc::bad_compression, [&] { (void)narrow->decompress(packed, 100); }),
                    "expected 100 bytes compressed with zstd, found"));
    BOOST_TEST(take_largest_allocation() < compression_window_min);
}

BOOST_AUTO_TEST_CASE(a_reference_beyond_the_window_is_refused) {
    random_source from;
    for (const compression method : methods()) {
        if (method == compression::snappy) {
            continue;
        }
        const auto out = make_compressor(method, window);
        const std::vector<std::byte> value = from.bytes(1000);
        (void)compressed(*out, value);
        const std::vector<std::byte> second = compressed(*out, value);
        BOOST_TEST(second.size() < 100U);
        // `second` refers to data in the first block, which this decompressor has not seen.
        const auto in = make_decompressor(method, window);
        (void)refusal(errc::bad_compression, [&] { (void)in->decompress(second, 1000); });
    }
}

BOOST_AUTO_TEST_CASE(damaged_blocks_are_refused_or_have_the_announced_length) {
    random_source from;
    for (const compression method : methods()) {
        for (std::size_t left = case_count(300); left > 0; --left) {
            const std::vector<std::byte> raw = some_block(from);
            std::vector<std::byte> packed = compressed(*make_compressor(method, window), raw);
            std::size_t length = raw.size();
            switch (from.below(4)) {
            case 0:
                packed.resize(from.below(packed.size()));
                break;
            case 1:
                length = 1 + from.below(compressed_block_max);
                break;
            case 2:
                packed.push_back(std::byte{0});
                break;
            default:
                packed[from.below(packed.size())] ^= static_cast<std::byte>(1 << from.below(8));
            }
            try {
                const auto in = make_decompressor(method, window);
                const auto found = in->decompress(packed, static_cast<std::uint32_t>(length));
                BOOST_TEST(found.size() == length);
            } catch (const std::system_error& e) {
                BOOST_TEST((e.code() == errc::bad_compression), e.what());
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_packed_frame_inside_of_another_is_refused) {
    const frame inner =
        pack(*make_compressor(compression::zlib, window), compression::zlib, encode(ping{1}).bytes());
    const frame outer = pack(*make_compressor(compression::zlib, window), compression::zlib, inner.bytes());
    BOOST_TEST(says(refusal_of(errc::bad_compression, outer.bytes()), "no packed frame inside"));
}

BOOST_AUTO_TEST_CASE(unknown_methods_are_refused) {
    const frame sent =
        pack(*make_compressor(compression::zlib, window), compression::zlib, encode(ping{1}).bytes());
    const auto other = with_header(sent, [](frame_header& header) { header.compression = compression{77}; });
    BOOST_TEST(says(refusal_of(errc::unsupported_compression, other), "found 77"));
    BOOST_TEST(
        says(refusal(errc::unsupported_compression, [] { (void)make_compressor(compression::none, window); }),
             "found none"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
