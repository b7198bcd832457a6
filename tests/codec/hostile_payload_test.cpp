#include <phoenix/codec/detail/messages.hpp>

#include "hand_made.hpp"
#include "random_source.hpp"
#include "read_again.hpp"
#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

#include <optional>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(hostile_payload_test)

namespace {

using testing::aligned_bytes;
using testing::case_count;
using testing::hand_made;
using testing::random_source;
using testing::read_again;
using testing::refusal;
using testing::says;
using testing::some_frame;

constexpr limits roomy{.frame_bytes_max = 16 * 1024 * 1024};

/// Decodes a payload and encodes the message again. Returns nothing if the payload is refused.
[[nodiscard]] std::optional<frame> decoded_again(frame_kind kind, std::span<const std::byte> payload) {
    try {
        return read_again(kind, payload, limits{}, roomy);
    } catch (const std::system_error& e) {
        BOOST_TEST((e.code() == errc::malformed_message || e.code() == errc::limit_exceeded), e.what());
        return std::nullopt;
    }
}

/// Checks that a payload is either refused, or yields a message that survives another round trip.
void expect_refused_or_valid(frame_kind kind, std::span<const std::byte> payload) {
    const std::optional<frame> first = decoded_again(kind, payload);
    if (first) {
        const frame second = read_again(kind, first->payload(), roomy, roomy);
        BOOST_TEST(std::ranges::equal(first->bytes(), second.bytes()), to_string(kind));
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_decoded_message_is_encoded_to_the_same_bytes) {
    random_source from;
    for (std::size_t left = case_count(500); left > 0; --left) {
        const frame sent = some_frame(from);
        BOOST_TEST(std::ranges::equal(read_again(sent.kind(), sent.payload(), {}, {}).bytes(), sent.bytes()),
                   to_string(sent.kind()));
    }
}

BOOST_AUTO_TEST_CASE(every_truncated_payload_is_refused_or_decodes_to_a_valid_message) {
    random_source from;
    for (std::size_t left = case_count(60); left > 0; --left) {
        const frame sent = some_frame(from);
        for (std::size_t size = 0; size < sent.payload().size(); ++size) {
            const aligned_bytes cut(sent.payload().first(size));
            expect_refused_or_valid(sent.kind(), cut.bytes());
        }
    }
}

BOOST_AUTO_TEST_CASE(every_payload_with_a_changed_bit_is_refused_or_decodes_to_a_valid_message) {
    random_source from;
    for (std::size_t left = case_count(30); left > 0; --left) {
        const frame sent = some_frame(from);
        aligned_bytes changed(sent.payload());
        for (std::size_t bit = 0; bit < sent.payload().size() * 8; ++bit) {
            changed.bytes()[bit / 8] ^= static_cast<std::byte>(1 << bit % 8);
            expect_refused_or_valid(sent.kind(), changed.bytes());
            changed.bytes()[bit / 8] ^= static_cast<std::byte>(1 << bit % 8);
        }
    }
}

BOOST_AUTO_TEST_CASE(every_payload_with_a_wrong_kind_is_refused_or_decodes_to_a_valid_message) {
    random_source from;
    for (std::size_t left = case_count(100); left > 0; --left) {
        const frame sent = some_frame(from);
        for (int number = 0; number < 32; ++number) {
            const auto kind = static_cast<frame_kind>(number);
            if (!to_string(kind).empty()) {
                expect_refused_or_valid(kind, sent.payload());
            }
        }
    }
}

BOOST_AUTO_TEST_CASE(every_payload_with_random_changes_is_refused_or_decodes_to_a_valid_message) {
    random_source from;
    for (std::size_t left = case_count(3000); left > 0; --left) {
        const frame sent = some_frame(from);
        aligned_bytes changed(sent.payload());
        for (std::size_t count = 1 + from.below(4); count > 0; --count) {
            changed.bytes()[from.below(changed.bytes().size())] = static_cast<std::byte>(from.number());
        }
        expect_refused_or_valid(sent.kind(), changed.bytes());
    }
}

BOOST_AUTO_TEST_CASE(an_empty_payload_is_refused) {
    for (int number = 0; number < 32; ++number) {
        const auto kind = static_cast<frame_kind>(number);
        if (has_table(kind)) {
            BOOST_TEST(says(refusal(errc::malformed_message, [&] { (void)read_again(kind, {}, {}, {}); }),
                            std::string(to_string(kind)) + ": expected a valid FlatBuffer"));
        }
    }
}

BOOST_AUTO_TEST_CASE(unknown_fields_of_later_versions_are_ignored) {
    const auto later = hand_made().number(0, 7).number(1, 9).column<std::uint32_t>(2, {1, 2, 3}).payload();
    BOOST_TEST(decode<ping>(later.bytes(), {}).token == 7U);
}

BOOST_AUTO_TEST_CASE(the_parts_of_a_pool_follow_each_other_and_fill_it) {
    const auto keys_of = [](const std::vector<std::uint32_t>& ends) {
        const auto payload = hand_made()
                                 .column(1, std::vector{'k'})
                                 .column(2, ends)
                                 .column(3, std::vector{'a', 'b', 'c'})
                                 .payload();
        return decode<client_subscribe>(payload.bytes(), {}).keys;
    };
    BOOST_TEST((keys_of({2, 2, 3}) == std::vector<std::string>{"ab", "", "c"}));
    for (const std::vector<std::uint32_t>& ends : {std::vector{3U, 0U, 3U}, {4}, {2}, {}}) {
        BOOST_TEST(
            says(refusal(errc::malformed_message, [&] { (void)keys_of(ends); }), "client_subscribe.keys"));
    }
}

BOOST_AUTO_TEST_CASE(each_raft_step_needs_a_message_of_its_kind) {
    raft_steps sent{.steps = {{.kind = raft_kind::read_index}}, .timeouts = {timeout_now()}};
    BOOST_TEST(
        says(refusal(errc::malformed_message, [&] { (void)encode(sent); }), "one message for each step"));
    sent.steps.front().kind = static_cast<raft_kind>(raft_steps::kind_count);
    BOOST_TEST(says(refusal(errc::malformed_message, [&] { (void)encode(sent); }), "raft_steps.steps.kind"));
}

BOOST_AUTO_TEST_CASE(trap_frame_alignment) {
    const std::vector<vector_entry> has{{{1, 1}, 1}};
    BOOST_TEST(decode<behind>(hand_made().column(0, has).payload().bytes(), {}).has.size() == 1U);
    const auto aside = hand_made().column(0, has, 4).payload();
    BOOST_TEST(says(refusal(errc::malformed_message, [&] { (void)decode<behind>(aside.bytes(), {}); }),
                    "behind.has: expected elements aligned to 8 bytes"));
}

BOOST_AUTO_TEST_CASE(an_empty_vector_need_not_be_aligned) {
    const auto structs = hand_made().column<vector_entry>(0, {}, 4).payload();
    BOOST_TEST(decode<behind>(structs.bytes(), {}).has.empty());
    const auto numbers = hand_made().column<std::uint64_t>(4, {}, 4).payload();
    BOOST_TEST(decode<transfer_end>(numbers.bytes(), {}).left_out.empty());
}

BOOST_AUTO_TEST_CASE(trap_length_bomb) {
    // A vector claims billions of elements that the payload does not contain.
    const auto bomb = hand_made().column(0, std::vector<vector_entry>{{{1, 1}, 1}}, 0, 0x7fffffff).payload();
    BOOST_TEST(says(refusal(errc::malformed_message, [&] { (void)decode<behind>(bomb.bytes(), {}); }),
                    "behind: expected a valid FlatBuffer"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
