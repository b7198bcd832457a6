#include <phoenix/codec/crc32c.hpp>
#include <phoenix/codec/frame.hpp>

#include "../net/death.hpp"
#include "allocation_count.hpp"
#include "random_source.hpp"
#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(frame_test)

namespace {

using net::testing::last_words;
using testing::allocations_so_far;
using testing::random_source;
using testing::says;

[[nodiscard]] std::uint32_t u32(std::span<const std::byte> bytes, std::size_t at) {
    std::uint32_t value = 0;
    for (std::size_t i = 4; i-- > 0;) {
        value = value << 8 | std::to_integer<std::uint32_t>(bytes[at + i]);
    }
    return value;
}

} // namespace

BOOST_AUTO_TEST_CASE(header_payload_and_padding_have_the_specified_layout) {
    const std::vector<std::byte> payload{std::byte{1}, std::byte{2}, std::byte{3}};
    const frame made = frame::of(frame_kind::batch, lane::bulk, payload);
    const auto bytes = made.bytes();
    BOOST_TEST(bytes.size() == 24U);
    BOOST_TEST(u32(bytes, 0) == crc32c(bytes.subspan(4, 15)));
    BOOST_TEST(std::to_integer<int>(bytes[4]) == 17);
    BOOST_TEST(std::to_integer<int>(bytes[5]) == 1);
    BOOST_TEST(std::to_integer<int>(bytes[6]) == 0);
    BOOST_TEST(std::to_integer<int>(bytes[7]) == 0);
    BOOST_TEST(u32(bytes, 8) == 3U);
    BOOST_TEST(u32(bytes, 12) == 3U);
    BOOST_TEST(std::ranges::equal(made.payload(), payload));
    BOOST_TEST(u32(bytes, 19) == 0U);
    BOOST_TEST((made.kind() == frame_kind::batch && made.on() == lane::bulk));
}

BOOST_AUTO_TEST_CASE(size_and_address_of_a_frame_are_multiples_of_8) {
    random_source from;
    for (std::size_t size = 0; size < 40; ++size) {
        const frame made = frame::of(frame_kind::ping, lane::control, from.bytes(size));
        BOOST_TEST(made.bytes().size() == frame_bytes(size));
        BOOST_TEST(made.bytes().size() % 8 == 0U);
        BOOST_TEST(reinterpret_cast<std::uintptr_t>(made.bytes().data()) % 8 == 0U);
        BOOST_TEST(made.payload().size() == size);
    }
}

BOOST_AUTO_TEST_CASE(copies_share_the_bytes_and_keep_them_alive) {
    frame copy;
    BOOST_TEST(copy.empty());
    BOOST_TEST(copy.bytes().empty());
    {
        const frame made = encode(ping{7});
        copy = made;
        BOOST_TEST(copy.bytes().data() == made.bytes().data());
    }
    BOOST_TEST(decode<ping>(copy.payload(), {}).token == 7U);
    const frame moved = std::move(copy);
    BOOST_TEST(!moved.empty());
}

BOOST_AUTO_TEST_CASE(copy_of_duplicates_the_bytes_of_a_frame) {
    random_source from;
    for (int repeat = 0; repeat < 50; ++repeat) {
        const frame made = testing::some_frame(from);
        const frame copy = frame::copy_of(made.bytes());
        BOOST_TEST(std::ranges::equal(copy.bytes(), made.bytes()));
        BOOST_TEST(copy.bytes().data() != made.bytes().data());
    }
}

BOOST_AUTO_TEST_CASE(any_header_survives_reading_and_writing) {
    random_source from;
    for (int repeat = 0; repeat < 100; ++repeat) {
        const auto raw = from.array<frame_header::size + 3>();
        std::array<std::byte, frame_header::size> back;
        frame_header::read(raw.data() + 3).write(back.data());
        BOOST_TEST(std::ranges::equal(back, std::span(raw).subspan(3)));
    }
}

BOOST_AUTO_TEST_CASE(encoding_a_message_takes_one_allocation) {
    const hello greeting{.cluster = std::string(200, 'c'), .node = 1, .incarnation = 2, .wall_us = 3};
    const behind news{.has = {{{1, 1}, 1}, {{2, 1}, 9}, {{3, 1}, 5}}};
    const std::size_t before = allocations_so_far();
    const frame first = encode(greeting);
    const frame second = encode(news);
    const frame copy = second;
    BOOST_TEST(allocations_so_far() - before == 2U);
}

BOOST_AUTO_TEST_CASE(a_frame_must_respect_the_size_limit_and_use_the_lane_of_its_kind) {
    const std::vector<std::byte> payload(1025);
    const limits bounds{.frame_bytes_max = 1024};
    BOOST_TEST(
        says(testing::refusal(errc::limit_exceeded,
                              [&] { (void)frame::of(first_application_kind, lane::bulk, payload, bounds); }),
             "frame.payload in bytes: expected at most 1024, found 1025"));
    BOOST_TEST(
        says(last_words([] { (void)frame::of(frame_kind::ping, lane::bulk, {}); }),
             "a frame uses the lane assigned to its kind, unless the kind is optional (kind, lane: 5, 1)"));
}

BOOST_AUTO_TEST_CASE(reading_the_kind_of_an_empty_frame_or_copying_a_partial_frame_aborts) {
    BOOST_TEST(says(last_words([] { (void)frame().kind(); }), "an empty frame"));
    BOOST_TEST(
        says(last_words([] { (void)frame::copy_of(encode(ping{}).bytes().first(16)); }), "one whole frame"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
