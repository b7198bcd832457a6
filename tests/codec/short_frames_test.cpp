#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/codec/detail/short_frames.hpp>

#include "random_source.hpp"
#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(short_frames_test)

namespace {

using testing::random_source;
using testing::refusal;
using testing::says;

constexpr identity sender{7, 1'800'000'000'000'000};
constexpr identity receiver{3, 1'800'000'000'000'555};

/// Both ends of a connection. send() checks that the receiver gets the same frame in either form.
struct connection {
    explicit connection(const limits& accepted = {}) : expander(accepted) {}

    void add(std::string_view key, std::string_view delta) {
        writer.add(1, std::as_bytes(std::span(key)), std::as_bytes(std::span(delta)));
    }

    [[nodiscard]] batch_head next_head() const {
        return {
            .origin = sender, .first = sent + 1, .last = sent + 1, .latest = {sender.incarnation + sent, 0}};
    }

    /// Returns the short form of the batch, if it has one.
    frame send(const batch_head& head) {
        frame shortened = shortener.shorten(head, writer.entries(), previous);
        const batch_reference next(head, writer.entries());
        const frame whole = writer.finish(head);
        if (!shortened.empty()) {
            BOOST_TEST(
                std::ranges::equal(expander.expand(shortened.payload(), previous).bytes(), whole.bytes()));
            BOOST_TEST((previous == next));
            BOOST_TEST(shortened.payload().size() <= whole.payload().size());
        }
        previous = next;
        sent = head.last;
        return shortened;
    }

    frame send() { return send(next_head()); }

    entries_writer writer{limits{}};
    batch_shortener shortener;
    batch_expander expander;
    batch_reference previous;
    std::uint64_t sent = 0;
};

[[nodiscard]] std::vector<std::byte> payload_of(std::initializer_list<unsigned char> numbers) {
    const std::span<const std::byte> bytes = std::as_bytes(std::span(numbers));
    return {bytes.begin(), bytes.end()};
}

/// Returns the payload of a connection's second batch: a correct checksum, followed by `numbers`.
[[nodiscard]] std::vector<std::byte> second_batch(std::initializer_list<unsigned char> numbers) {
    connection link;
    link.send();
    const frame empty = link.send();
    std::vector<std::byte> payload = payload_of(numbers);
    payload.insert(payload.begin(), empty.payload().begin(), empty.payload().begin() + 2);
    return payload;
}

[[nodiscard]] std::string refusal_of(const std::vector<std::byte>& payload, errc expected,
                                     const limits& accepted = {}) {
    connection link(accepted);
    link.send();
    return refusal(expected, [&] { static_cast<void>(link.expander.expand(payload, link.previous)); });
}

/// Returns a copy of `model` with a few changed bytes, and often with a different length.
[[nodiscard]] std::vector<std::byte> similar_to(std::vector<std::byte> model, random_source& from) {
    if (from.coin()) {
        model.resize(from.below(90), from.coin() ? std::byte{0} : std::byte{0x80});
    }
    for (std::size_t left = model.empty() ? 0 : from.below(4); left > 0; --left) {
        model[from.below(model.size())] = static_cast<std::byte>(from.below(256));
    }
    return model;
}

[[nodiscard]] ack acknowledgement() {
    return {.peers = {{.about = sender, .has = {{receiver, 100'000}, {sender, 5}}}},
            .latest = {1'800'000'000'123'456, 2}};
}

} // namespace

BOOST_AUTO_TEST_CASE(random_batches_are_restored_byte_for_byte) {
    random_source from;
    connection link;
    std::vector<std::byte> key;
    std::vector<std::byte> delta;
    const std::size_t batches = testing::case_count(500);
    std::size_t shortened = 0;
    for (std::size_t number = 0; number < batches; ++number) {
        random_source::entries all;
        for (std::size_t left = from.below(12); left > 0; --left) {
            key = similar_to(key, from);
            delta = similar_to(delta, from);
            all[{from.below(3) << 8 * from.below(8), key}] = delta;
        }
        for (const auto& [name, bytes] : all) {
            link.writer.add(name.first, name.second, bytes);
        }
        batch_head head = link.next_head();
        head.latest = from.some_stamp();
        shortened += link.send(head).empty() ? 0 : 1;
    }
    BOOST_TEST(shortened >= batches * 9 / 10);
}

BOOST_AUTO_TEST_CASE(a_lone_write_that_resembles_the_last_one_takes_40_bytes) {
    connection link;
    link.add("key:000000012345", "thirty-two bytes of a delta: 100");
    link.send();
    link.add("key:000000067890", "thirty-two bytes of a delta: 299");
    BOOST_TEST(link.send().bytes().size() == 40U);
}

BOOST_AUTO_TEST_CASE(only_the_direct_successor_of_a_batch_is_shortened) {
    const auto is_shortened = [](auto change) {
        connection link;
        BOOST_TEST(link.send().empty());
        batch_head head = link.next_head();
        change(head);
        return !link.send(head).empty();
    };
    BOOST_TEST(is_shortened([](batch_head&) {}));
    BOOST_TEST(is_shortened([](batch_head& head) { head.group_last = head.last; }));
    BOOST_TEST(!is_shortened([](batch_head& head) { head.first = head.last = 3; }));
    BOOST_TEST(!is_shortened([](batch_head& head) { head.last = 3; }));
    BOOST_TEST(!is_shortened([](batch_head& head) { head.group_last = 3; }));
    BOOST_TEST(!is_shortened([](batch_head& head) { ++head.origin.incarnation; }));
}

BOOST_AUTO_TEST_CASE(a_batch_of_large_values_is_not_shortened_but_the_next_batch_refers_to_it) {
    connection link;
    link.send();
    link.add("large", std::string(5000, 'x'));
    BOOST_TEST(link.send().empty());
    link.add("small", "xxxxxxxxy");
    BOOST_TEST(!link.send().empty());
}

BOOST_AUTO_TEST_CASE(a_short_batch_without_an_earlier_batch_is_refused) {
    connection link;
    const auto expand = [&] {
        static_cast<void>(link.expander.expand(payload_of({0, 0}), link.previous));
    };
    BOOST_TEST(says(refusal(errc::malformed_message, expand), "an earlier `batch`"));
}

BOOST_AUTO_TEST_CASE(a_short_batch_is_refused_if_the_previous_one_is_missing) {
    connection link;
    link.send();
    link.send();
    const frame third = link.send();
    const std::string said =
        refusal_of({third.payload().begin(), third.payload().end()}, errc::malformed_message);
    BOOST_TEST(says(said, "expected the successor of batch 1 of node 7"), said);
}

BOOST_AUTO_TEST_CASE(a_truncated_or_extended_short_batch_is_refused) {
    connection link;
    link.send();
    link.add("key", std::string(70, 'x'));
    const frame valid = link.send();
    std::vector<std::byte> payload(valid.payload().begin(), valid.payload().end());
    payload.push_back({});
    BOOST_TEST(says(refusal_of(payload, errc::malformed_message), "found 1 more bytes"));
    for (std::size_t size = valid.payload().size(); size-- > 0;) {
        payload.resize(size);
        BOOST_TEST(says(refusal_of(payload, errc::malformed_message), "found the end of the payload"));
    }
}

BOOST_AUTO_TEST_CASE(a_short_batch_cannot_expand_beyond_the_limits) {
    BOOST_TEST(
        says(refusal_of(second_batch({0, 1, 3}), errc::limit_exceeded, {.entries_max = 2}), "entries"));
    // One entry announces a delta of 4 GiB.
    BOOST_TEST(says(refusal_of(second_batch({0, 1, 1, 0, 0xf0, 255, 255, 255, 255}), errc::limit_exceeded),
                    "bytes"));
}

BOOST_AUTO_TEST_CASE(repeated_keys_in_a_short_batch_fail_the_verification_of_the_result) {
    connection link;
    link.send();
    const frame restored = link.expander.expand(second_batch({0, 1, 2, 0, 0, 0, 0}), link.previous);
    const auto verify = [&] {
        static_cast<void>(batch_view::read(restored.payload(), {}));
    };
    BOOST_TEST(says(refusal(errc::malformed_message, verify), "ascending order"));
}

BOOST_AUTO_TEST_CASE(an_acknowledgement_takes_40_bytes_and_is_restored) {
    ack message = acknowledgement();
    for (int entries = 2; entries >= 0; --entries) {
        message.peers[0].has.resize(static_cast<std::size_t>(entries));
        const frame sent = shorten(message, sender, receiver);
        BOOST_TEST_REQUIRE(!sent.empty());
        BOOST_TEST(sent.bytes().size() <= 40U);
        BOOST_TEST((expand_ack(sent.payload(), sender, receiver) == message));
    }
}

BOOST_AUTO_TEST_CASE(a_report_is_shortened_only_if_it_is_a_plain_acknowledgement) {
    const auto is_shortened = [](auto change) {
        ack message = acknowledgement();
        change(message);
        return !shorten(message, sender, receiver).empty();
    };
    BOOST_TEST(!is_shortened([](ack& each) { each.phase = node_phase::stopping; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.asks = 1; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.answers = 1; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.tells_more = true; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.empty_hops = 1; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.peers.clear(); }));
    BOOST_TEST(!is_shortened([](ack& each) { each.peers.push_back({.about = {9, 9}}); }));
    BOOST_TEST(!is_shortened([](ack& each) { each.peers[0].about = {9, 9}; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.peers[0].tells_neighbours = true; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.peers[0].joined_us = 1; }));
    BOOST_TEST(!is_shortened([](ack& each) { each.peers[0].stable_us = 1; }));
    BOOST_TEST(!is_shortened([](ack& each) { ++each.peers[0].has[0].origin.incarnation; }));
}

BOOST_AUTO_TEST_CASE(an_invalid_short_report_is_refused) {
    const auto refused = [](const std::vector<std::byte>& payload) {
        return refusal(errc::malformed_message,
                       [&] { static_cast<void>(expand_ack(payload, sender, receiver)); });
    };
    BOOST_TEST(says(refused(payload_of({0, 0, 0})), "found the end of the payload"));
    BOOST_TEST(says(refused(payload_of({0, 0, 0, 0, 0})), "found 1 more bytes"));
    BOOST_TEST(says(refused(payload_of({0, 0, 0, 0x10, 1})), "latest_logical"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
