// A `batch_receiver` receives batches of changes from one peer, and joins them into the objects of its node.
#include <phoenix/replication/error.hpp>

#include "part_lab.hpp"
#include "shard/delta/batch_receiver.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(batch_receiver_test)

namespace {

using codec::frame_kind;

/// Node 1, which receives batches from node 2.
struct receiver_lab : part_lab {
    explicit receiver_lab(const delta_options& options = {}) : part_lab(options) {}

    [[nodiscard]] std::uint64_t joined_of(node_id origin) const { return joined.vector.at({origin, 1}); }

    peer_link& peer = link(2);
    batch_sender sender{context, peer, 1'000'000};
    batch_receiver receiver{context, sender, peer};
};

/// Returns two frames: a group (batches that are joined in one step) if `is_group`, otherwise the parts of one batch.
std::vector<codec::frame> frames_of(bool is_group) {
    delta_options options;
    options.frames.frame_bytes_max = 1024;
    options.frames.key_bytes_max = 256;
    part_lab origin(options, 3);
    if (is_group) {
        for (const char* const key : {"a", "b", "c"}) {
            origin.add(key, std::string(350, 'x'));
        }
        origin.objects.keep_together();
    } else {
        origin.add("a", std::string(1200, 'x'));
    }
    const std::uint64_t last = origin.close();
    const batch_frames& frames = origin.joined.log.find(origin.objects.self(), last)->frames;
    return {frames.begin(), frames.end()};
}

} // namespace

BOOST_AUTO_TEST_CASE(a_batch_is_refused_if_an_earlier_batch_is_missing) {
    receiver_lab node;
    BOOST_CHECK_EXCEPTION(node.receiver.receive_batch(node.now, batch_of(3, 2, "basket")), std::system_error,
                          [](const auto& e) { return e.code() == errc::protocol_violation; });
    BOOST_TEST(node.objects.size() == 0U);
    node.receiver.receive_batch(node.now, batch_of(3, 1, "basket"));
    node.receiver.receive_batch(node.now, batch_of(3, 2, "basket", "milk"));
    BOOST_TEST(node.has("basket", "milk"));
    BOOST_TEST(node.joined_of(3) == 2U);
}

BOOST_AUTO_TEST_CASE(receiving_a_batch_again_only_confirms_that_the_peer_has_it) {
    receiver_lab node;
    node.joined.vector.advance({3, 1}, 5);
    node.receiver.receive_batch(node.now, batch_of(3, 4, "basket"));
    BOOST_TEST(node.counters.batches_redundant == 1U);
    BOOST_TEST(node.objects.size() == 0U);
    BOOST_TEST(node.peer.has.at({3, 1}) == 4U);
}

BOOST_AUTO_TEST_CASE(a_batch_in_parts_is_joined_when_its_last_part_arrives) {
    receiver_lab node;
    const auto parts = frames_of(false);
    BOOST_TEST_REQUIRE(parts.size() == 2U);
    node.receiver.receive_part(node.now, parts[0]);
    BOOST_TEST(node.objects.size() == 0U);
    BOOST_TEST(node.receiver.held_bytes() > 0U);
    // No other batch may come between the parts.
    BOOST_CHECK_THROW(node.receiver.receive_batch(node.now, batch_of(4, 1, "basket")), std::system_error);
    node.receiver.receive_part(node.now, parts[1]);
    BOOST_TEST(node.joined_of(3) == 1U);
    BOOST_TEST(node.receiver.held_bytes() == 0U);
}

BOOST_AUTO_TEST_CASE(a_large_batch_keeps_its_frames_if_its_first_part_is_tiny) {
    const std::string element(300'000, 'x');
    const std::vector<std::byte> delta = crdt::encode(text_set().add({3, 1}, element));
    constexpr std::size_t usual = 100'000;
    for (const std::size_t first : {part_bytes_min, usual}) {
        receiver_lab node;
        std::size_t received = 0;
        for (std::size_t at = 0, size = first; at < delta.size(); at += size, size = usual) {
            const auto bytes = std::span(delta).subspan(at, std::min(size, delta.size() - at));
            const codec::batch_part part{
                {{3, 1}, 1, 1, {}, 0},
                {lab_types().at<text_set>().id(), key_bytes_of("basket"), at, delta.size(), bytes}};
            const codec::frame sent = codec::encode(part, codec::limits());
            node.receiver.receive_part(node.now, sent);
            received += sent.bytes().size();
        }
        BOOST_TEST(node.has("basket", element));
        // Frames with the size of the tiny part would need much more room in the log, and on the next link.
        BOOST_TEST(node.joined.log.bytes() == received);
        BOOST_TEST((node.joined.log.find({3, 1}, 1)->large != nullptr) == (first == usual));
    }
}

BOOST_AUTO_TEST_CASE(a_large_delta_counts_towards_the_limit_of_its_group) {
    delta_options options;
    options.frames.object_bytes_max = 1024UL * 1024;
    receiver_lab node(options);
    const std::vector<std::byte> bytes(100'000);
    const auto receive = [&](std::uint64_t number) {
        for (std::size_t at = 0; at < 6 * bytes.size(); at += bytes.size()) {
            const codec::batch_part part{{{3, 1}, number, number, {}, 3},
                                         {7, key_bytes_of("basket"), at, 6 * bytes.size(), bytes}};
            node.receiver.receive_part(node.now, codec::encode(part, codec::limits()));
        }
    };
    receive(1);
    BOOST_CHECK_EXCEPTION(receive(2), std::system_error,
                          [](const auto& e) { return e.code() == errc::limit_exceeded; });
}

BOOST_AUTO_TEST_CASE(a_group_is_joined_when_its_last_batch_arrives) {
    receiver_lab node;
    const auto group = frames_of(true);
    BOOST_TEST_REQUIRE(group.size() == 2U);
    node.receiver.receive_batch(node.now, group[0]);
    BOOST_TEST(node.objects.size() == 0U);
    BOOST_TEST(node.joined_of(3) == 0U);
    node.receiver.receive_batch(node.now, group[1]);
    BOOST_TEST(node.objects.size() == 3U);
    BOOST_TEST(node.joined_of(3) == 2U);
    BOOST_TEST(node.joined.log.batches() == 1U);
}

BOOST_AUTO_TEST_CASE(the_frames_of_a_group_are_acknowledged_in_one_message) {
    receiver_lab node;
    for (const codec::frame& each : frames_of(true)) {
        node.receiver.receive_batch(node.now, each);
    }
    node.receiver.acknowledge();
    node.receiver.acknowledge();
    const auto sent = node.take(frame_kind::batch_ack);
    BOOST_TEST_REQUIRE(sent.size() == 1U);
    BOOST_TEST(codec::decode<codec::batch_ack>(sent[0].payload(), {}).parts == 2U);
}

BOOST_AUTO_TEST_CASE(changes_of_a_batch_that_failed_midway_are_published_after_a_delay) {
    receiver_lab node;
    codec::entries_writer writer{codec::limits()};
    const codec::frame whole = batch_of(3, 1, "basket");
    const codec::entry good = codec::batch_view::read(whole.payload(), {}).entries()[0];
    writer.add(good.type, good.key, good.delta);
    writer.add(good.type, key_bytes_of("malformed"), key_bytes_of("malformed"));
    BOOST_CHECK_THROW(
        node.receiver.receive_batch(node.now, writer.finish(codec::batch_head{{3, 1}, 1, 1, {}, 0})),
        std::system_error);
    BOOST_TEST(node.has("basket", "tea"));
    BOOST_TEST(node.joined_of(3) == 0U);
    // The error ends the link.
    node.acks.link_down(node.now, node.peer.id);
    const net::monotonic_time due = node.uncovered.serve(node.now, false, false);
    BOOST_TEST((due != net::no_deadline));
    node.uncovered.serve(due - net::nanoseconds(1), false, false);
    BOOST_TEST(node.objects.pending() == 0U);
    node.uncovered.serve(due, false, false);
    BOOST_TEST(node.objects.pending() == 1U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
