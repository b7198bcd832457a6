// A `compact_ack` restores every report exactly, and refuses everything that a `ack` refuses.
#include <phoenix/codec/detail/compact_ack.hpp>
#include <phoenix/codec/error.hpp>

#include "random_frames.hpp"

#include <boost/test/unit_test.hpp>

#include <string>
#include <system_error>
#include <vector>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(compact_ack_test)

namespace {

/// Returns the message with which a new connection refuses these bytes; empty if it accepts them.
std::string why_refused(const std::vector<unsigned char>& payload, const limits& bounds = {}) {
    try {
        static_cast<void>(ack_expander().expand(std::as_bytes(std::span(payload)), bounds));
        return {};
    } catch (const std::system_error& e) {
        return e.what();
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(random_reports_are_restored_even_after_all_slots_are_taken) {
    testing::random_frames from(1);
    ack_compactor compactor;
    ack_expander expander;
    for (std::uint64_t round = 0; round < 100; ++round) {
        ack sent = testing::some<ack>(from);
        if (round == 50) {
            sent.has.clear();
            for (std::uint64_t node = 1; node <= ack_slots_max; ++node) {
                sent.has.push_back({{node, 7}, node});
            }
        }
        // The second copy refers to the identities and fields of the first.
        for (int copy = 0; copy < 2; ++copy) {
            BOOST_TEST_REQUIRE((expander.expand(compactor.compact(sent, {}).payload(), {}) == sent),
                               "round " << round);
        }
    }
}

BOOST_AUTO_TEST_CASE(known_identities_and_unchanged_fields_are_left_out) {
    constexpr std::uint64_t now_us = 1'700'000'000'000'000;
    ack sent{.has = {{{2, now_us}, 5}}, .latest = {now_us, 1}, .joined_us = now_us, .links = now_us};
    ack_compactor compactor;
    const frame first = compactor.compact(sent, {});
    sent.has[0].number = 6;
    const frame second = compactor.compact(sent, {});
    BOOST_TEST(second.payload().size() == 4U);
    // Without the first frame, the second is refused rather than misread.
    BOOST_CHECK_THROW(static_cast<void>(ack_expander().expand(second.payload(), {})), std::system_error);
}

BOOST_AUTO_TEST_CASE(processes_that_have_ended_give_up_their_slots) {
    constexpr std::uint64_t processes = 50;
    ack_compactor compactor;
    ack_expander expander;
    std::size_t bytes = 0;
    std::size_t entries = 0;
    ack sent;
    for (std::uint64_t number = 1; number <= 5 * ack_slots_max; ++number) {
        sent.has.push_back({{7, 1'700'000'000'000'000 + number}, 1});
        if (sent.has.size() > processes) {
            sent.has.erase(sent.has.begin());
        }
        const frame compact = compactor.compact(sent, {});
        BOOST_TEST_REQUIRE((expander.expand(compact.payload(), {}) == sent), "process " << number);
        bytes += compact.payload().size();
        entries += sent.has.size();
    }
    BOOST_TEST(bytes < 4 * entries);
}

BOOST_AUTO_TEST_CASE(only_a_receipt_stays_plain) {
    const auto stays_plain = [](const ack& message) {
        return ack_compactor().compact_unless_receipt(encode(message), {}).kind() == frame_kind::ack;
    };
    BOOST_TEST(stays_plain({.has = {{{1, 1}, 5}}, .latest = {7, 1}}));
    BOOST_TEST(!stays_plain({.has = {{{1, 1}, 5}, {{2, 1}, 5}}}));
    BOOST_TEST(!stays_plain({.joined_us = 7}));
}

BOOST_AUTO_TEST_CASE(an_invalid_compact_report_is_refused) {
    const auto refuses = [](const char* text, const std::vector<unsigned char>& payload,
                            const limits& bounds = {}) {
        const std::string why = why_refused(payload, bounds);
        BOOST_TEST(why.contains(text), "expected '" << text << "', found '" << why << "'");
    };
    // One entry: batch 9 of 5/6.
    BOOST_TEST(why_refused({0, 1, 1, 5, 6, 9}) == "");
    refuses("more bytes", {0, 1, 1, 5, 6});
    refuses("the end of the payload", {0, 1, 1, 5, 6, 9, 0});
    refuses("compact_ack.has", {0, 1, 1, 5, 6, 0});
    refuses("compact_ack.has", {0, 2, 1, 5, 6, 9, 2, 9});
    refuses("a slot below 1", {0, 2, 1, 5, 6, 9, 4, 9});
    refuses("the new slot 0", {0, 1, 3, 5, 6, 9});
    refuses("compact_ack.phase", {3});
    refuses("compact_ack.head", {128, 128, 1, 0});
    refuses("32 bits", {32, 255, 255, 255, 255, 16, 0});
    refuses("64 bits", {255, 255, 255, 255, 255, 255, 255, 255, 255, 2});
    // The count is checked before memory is taken.
    refuses("compact_ack.has", {0, 255, 255, 255, 255, 255, 127});
    refuses("compact_ack.has", {0, 2, 1, 5, 6, 9, 3, 6, 6, 9}, {.vector_entries_max = 1});
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
