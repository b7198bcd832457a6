// Compressed states: round trips, the choice of an algorithm, and damaged or forged input.
#include <phoenix/codec/compression.hpp>
#include <phoenix/codec/crc32c.hpp>

#include "random_source.hpp"
#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

#include <cstring>
#include <limits>
#include <vector>

namespace phoenix::codec::testing {

BOOST_AUTO_TEST_SUITE(state_compression_test)

namespace {

using byte_string = std::vector<std::byte>;

constexpr std::size_t algorithm_offset = 4;
constexpr std::size_t length_offset = 5;
constexpr std::size_t unlimited = std::numeric_limits<std::size_t>::max();

[[nodiscard]] std::vector<compression> available_algorithms() {
    std::vector all{compression::none, compression::zlib, compression::lz4, compression::snappy,
                    compression::zstd};
    std::erase_if(all, [](compression each) { return !is_available(each); });
    return all;
}

[[nodiscard]] byte_string repetitive(std::size_t size) {
    byte_string state(size);
    for (std::size_t index = 0; index < size; ++index) {
        state[index] = static_cast<std::byte>(index % 13 + index / 5000);
    }
    return state;
}

/// Overwrites a field, and corrects the checksum.
template <class Field>
[[nodiscard]] byte_string forged(byte_string bytes, std::size_t offset, Field value) {
    std::memcpy(&bytes.at(offset), &value, sizeof(value));
    const std::uint32_t checksum = crc32c(std::span(bytes).first(bytes.size() - 4));
    std::memcpy(&bytes.at(bytes.size() - 4), &checksum, 4);
    return bytes;
}

std::string expect_refusal(errc code, const byte_string& bytes, std::size_t bytes_max = unlimited) {
    return refusal(code, [&] { return decompress_state(bytes, bytes_max); });
}

} // namespace

BOOST_AUTO_TEST_CASE(every_algorithm_restores_the_state) {
    for (const compression algorithm : available_algorithms()) {
        for (const std::size_t size : {0, 1, 999, 65'535, 65'536, 65'537, 300'000}) {
            const byte_string state = repetitive(size);
            const byte_string compressed = compress_state(state, algorithm);
            BOOST_TEST((decompress_state(compressed, size) == state));
            if (size > 1) {
                BOOST_TEST((static_cast<compression>(compressed[algorithm_offset]) == algorithm));
                BOOST_TEST((compressed.size() < size / 4) == (algorithm != compression::none));
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(a_random_state_grows_only_by_the_overhead) {
    const byte_string state = random_source().bytes(70'000);
    for (const compression algorithm : available_algorithms()) {
        const byte_string compressed = compress_state(state, algorithm);
        BOOST_TEST(compressed.size() == state.size() + state_overhead_bytes);
        BOOST_TEST((decompress_state(compressed, unlimited) == state));
    }
}

BOOST_AUTO_TEST_CASE(the_algorithm_depends_on_the_size_the_content_and_the_goal) {
    const byte_string state = repetitive(1000);
    BOOST_TEST((select_compression_algorithm(repetitive(999)) == compression::none));
    BOOST_TEST((select_compression_algorithm(random_source().bytes(5000)) == compression::none));
    BOOST_TEST((select_compression_algorithm(state) == compression::zlib));
    for (const auto& [goal, best] : {std::pair(compression_goal::speed, compression::lz4),
                                     std::pair(compression_goal::size, compression::zstd)}) {
        const compression chosen = select_compression_algorithm(state, goal);
        BOOST_TEST((is_available(chosen) && chosen != compression::none));
        BOOST_TEST((chosen == best) == is_available(best));
    }
}

BOOST_AUTO_TEST_CASE(every_changed_byte_and_every_truncation_is_noticed) {
    for (const compression algorithm : available_algorithms()) {
        const byte_string intact = compress_state(repetitive(200), algorithm);
        for (std::size_t index = 0; index < intact.size(); ++index) {
            byte_string damaged = intact;
            damaged[index] ^= std::byte{0x10};
            expect_refusal(errc::malformed_state, damaged);
            damaged.resize(index);
            expect_refusal(errc::malformed_state, damaged);
        }
    }
}

BOOST_AUTO_TEST_CASE(the_length_is_bounded_and_is_not_trusted) {
    for (const compression algorithm : available_algorithms()) {
        const byte_string intact = compress_state(repetitive(70'000), algorithm);
        BOOST_TEST(
            says(expect_refusal(errc::limit_exceeded, intact, 69'999), "at most 69999 bytes, found 70000"));
        for (const std::uint64_t length : {0UL, 65'536UL, 69'999UL, 70'001UL, 1UL << 60}) {
            expect_refusal(errc::malformed_state, forged(intact, length_offset, length));
        }
    }
}

BOOST_AUTO_TEST_CASE(an_algorithm_that_the_build_lacks_is_named) {
    constexpr auto unknown = compression{9};
    const byte_string foreign = forged(compress_state(repetitive(200)), algorithm_offset, unknown);
    BOOST_TEST(says(expect_refusal(errc::unsupported_compression, foreign), "found number 9"));
    BOOST_TEST(
        says(refusal(errc::unsupported_compression, [] { return compress_state({}, unknown); }), "zlib"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec::testing
