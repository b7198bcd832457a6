// The short forms of a connection restore every frame byte for byte.
#include <phoenix/codec/detail/frame_shortener.hpp>
#include <phoenix/codec/detail/messages.hpp>

#include "random_frames.hpp"
#include "refusal.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <deque>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::codec {

BOOST_AUTO_TEST_SUITE(frame_shortener_test)

namespace {

constexpr identity sender{7, 1'800'000'000'000'000};
constexpr identity receiver{3, 1'800'000'000'000'555};

struct connection {
    /// Returns the frame that travels, and checks that the receiver restores the original.
    frame send(const frame& original) {
        frame sent = out.shorten(original);
        BOOST_TEST(std::ranges::equal(in.expand(sent).bytes(), original.bytes()));
        return sent;
    }

    std::string_view kind_of(const frame& original) { return to_string(send(original).kind()); }

    frame_shortener out{sender, receiver, limits().frame_bytes_max};
    frame_expander in{sender, receiver, {}};
};

[[nodiscard]] frame batch(std::uint64_t number, const identity& origin = sender,
                          const std::string& delta = "delta") {
    entries_writer writer(limits{});
    const std::string key = "key:" + std::to_string(number);
    writer.add(1, std::as_bytes(std::span(key)), std::as_bytes(std::span(delta)));
    return writer.finish({.origin = origin, .first = number, .last = number});
}

[[nodiscard]] frame envelope(std::uint64_t shard, const std::vector<frame>& frames) {
    return encode_envelope({0x1234'5678'9abc'def0, shard, shard + 1, shard + 2}, frames);
}

[[nodiscard]] frame acknowledgement(const identity& origin) {
    return encode(ack{.peers = {{.about = sender, .has = {{origin, 100}}}}});
}

} // namespace

BOOST_AUTO_TEST_CASE(only_consecutive_batches_of_the_sender_are_shortened) {
    connection link;
    BOOST_TEST(link.kind_of(batch(5)) == "batch");
    BOOST_TEST(link.kind_of(batch(6)) == "short_batch");
    BOOST_TEST(link.kind_of(batch(7)) == "short_batch");
    BOOST_TEST(link.kind_of(batch(1, {9, 9})) == "batch");
    BOOST_TEST(link.kind_of(batch(2, {9, 9})) == "batch");
    BOOST_TEST(link.kind_of(batch(8)) == "batch");
    // Batch 9 has travelled in parts.
    BOOST_TEST(link.kind_of(batch(10)) == "batch");
    BOOST_TEST(link.kind_of(batch(11)) == "short_batch");
}

BOOST_AUTO_TEST_CASE(a_report_gets_the_shortest_form_that_can_express_it) {
    connection link;
    BOOST_TEST(link.kind_of(acknowledgement(receiver)) == "short_ack");
    BOOST_TEST(link.kind_of(acknowledgement({9, 9})) == "compact_ack");
}

BOOST_AUTO_TEST_CASE(a_report_whose_compact_form_could_exceed_the_limit_keeps_its_form) {
    ack message{.peers = {{.about = sender}}};
    for (std::uint64_t left = 36; left > 0; --left) {
        message.peers[0].has.push_back({{~left, ~left}, std::uint64_t{1} << 62});
    }
    connection link{.out = {sender, receiver, 1024}};
    BOOST_TEST(link.kind_of(encode(message, {.frame_bytes_max = 1024})) == "ack");
}

BOOST_AUTO_TEST_CASE(connections_share_a_short_batch_only_if_it_follows_the_same_batch) {
    short_batch_cache cache;
    std::array<connection, 3> links;
    for (connection& each : links) {
        each.out.use_cache(cache);
        each.send(batch(1, &each == &links.back() ? receiver : sender));
    }
    const frame second = batch(2);
    const frame shortened = links[0].send(second);
    BOOST_TEST((shortened.kind() == frame_kind::short_batch));
    BOOST_TEST((links[1].send(second).bytes().data() == shortened.bytes().data()));
    BOOST_TEST(links[2].kind_of(second) == "batch");
    BOOST_TEST(links[1].kind_of(batch(3)) == "short_batch");
}

BOOST_AUTO_TEST_CASE(a_restored_batch_is_kept_without_another_copy) {
    connection link;
    link.send(batch(1));
    const frame sent = link.out.shorten(batch(2));
    const received_frame restored = link.in.expand(sent);
    BOOST_TEST((restored.share().bytes().data() == restored.bytes().data()));
}

BOOST_AUTO_TEST_CASE(a_batch_that_was_damaged_in_memory_does_not_get_a_correct_checksum) {
    connection link;
    link.send(batch(1));
    const frame intact = batch(2, sender, "12345678");
    std::vector<std::byte> bytes(intact.bytes().begin(), intact.bytes().end());
    bytes.back() ^= std::byte{1};
    const frame damaged = frame::copy_of(bytes);
    BOOST_TEST(!link.out.shorten(damaged).has_correct_checksum());
    BOOST_TEST(link.kind_of(envelope(1, {damaged})) == "keyspace_frames");
}

BOOST_AUTO_TEST_CASE(the_small_frames_of_alternating_channels_take_40_bytes) {
    connection link;
    for (std::uint64_t number = 1; number <= 3; ++number) {
        for (const std::uint64_t shard : {1U, 2U}) {
            for (const frame& each : {batch(number), acknowledgement(receiver)}) {
                const std::size_t bytes = link.send(envelope(shard, {each})).bytes().size();
                BOOST_TEST((number == 1 || bytes <= 40), bytes);
            }
        }
    }
    BOOST_TEST(link.kind_of(envelope(1, {batch(4, sender, std::string(5000, 'x'))})) == "keyspace_frames");
}

BOOST_AUTO_TEST_CASE(random_frames_are_restored_although_one_lane_overtakes_the_other) {
    testing::random_frames from(1);
    connection link;
    std::array<std::deque<std::pair<frame, frame>>, 2> lanes;
    std::array<std::uint64_t, 4> numbers{};
    for (int round = 0; round < 2000; ++round) {
        // Channel 0 stands for the connection itself. Channels 1 and 3 share a slot.
        const std::size_t channel = from.below(numbers.size());
        const std::array choices{batch(numbers[channel] + 1, sender, std::string(from.below(2200), 'x')),
                                 encode(testing::some<ack>(from)), testing::some_frame(from)};
        frame original = choices[from.below(choices.size())];
        numbers[channel] += original.kind() == frame_kind::batch ? 1 : 0;
        if (channel != 0) {
            original = envelope(2048 * channel, std::vector(1 + from.below(2), original));
        }
        lanes[static_cast<std::size_t>(original.on())].emplace_back(link.out.shorten(original), original);
        for (auto& queue = lanes[from.below(2)]; !queue.empty(); queue.pop_front()) {
            const auto& [sent, expected] = queue.front();
            BOOST_TEST_REQUIRE(std::ranges::equal(link.in.expand(sent).bytes(), expected.bytes()), round);
        }
    }
}

BOOST_AUTO_TEST_CASE(an_invalid_short_envelope_is_refused) {
    const auto refuses = [](errc code, const std::string& text, std::vector<unsigned char> frames) {
        frames.insert(frames.begin(), 4, 0);
        const frame sent =
            frame::of(frame_kind::short_envelope, lane::control, std::as_bytes(std::span(frames)));
        frame_expander in(sender, receiver, {.frame_bytes_max = 1024});
        return testing::says(testing::refusal(code, [&] { static_cast<void>(in.expand(sent)); }), text);
    };
    BOOST_TEST(refuses(errc::malformed_message, "the end of the payload", {}));
    BOOST_TEST(refuses(errc::malformed_message, "the end of the payload", {3, 16, 9}));
    for (const frame_kind kind : {frame_kind::batch, frame_kind::short_batch, frame_kind::short_envelope}) {
        BOOST_TEST(
            refuses(errc::malformed_message, "short_envelope.kind", {1, static_cast<unsigned char>(kind)}));
    }
    BOOST_TEST(refuses(errc::limit_exceeded, "short_envelope.length", {0x81, 16, 255}));
    BOOST_TEST(refuses(errc::limit_exceeded, "short_envelope.frames", std::vector<unsigned char>(200, 1)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::codec
