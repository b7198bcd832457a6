// Two nodes send each other reports. A report lists the sender's batches. It can also ask the receiver for a complete
// list of the receiver's batches. The test delivers the frames.
#include <phoenix/replication/error.hpp>

#include "../delta/part_lab.hpp"
#include "holders.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstddef>
#include <system_error>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(ack_exchange_test)

namespace {

crdt::version_vector batches_of(const crdt::replica_id& origin, std::uint64_t last) {
    crdt::version_vector made;
    made.advance(origin, last);
    return made;
}

using namespace std::chrono_literals;
using codec::frame_kind;

/// Nodes 1 and 2, which are linked and have reported to each other.
struct two_nodes {
    two_nodes() { exchange(); }

    /// Makes `from` send the reports that are due, and delivers them to `to`. Returns how many there were.
    std::size_t deliver(part_lab& from, peer_link& to_peer, part_lab& to, peer_link& from_peer) {
        from.acks.serve(now, to_peer);
        const auto frames = from.take(frame_kind::ack);
        for (const codec::frame& each : frames) {
            to.acks.receive(now, from_peer, codec::decode<codec::ack>(each.payload(), {}));
        }
        return frames.size();
    }

    std::size_t deliver_first() { return deliver(first, at_first, second, at_second); }

    std::size_t deliver_second() { return deliver(second, at_second, first, at_first); }

    /// Delivers reports until none is due.
    void exchange() {
        while (deliver_first() + deliver_second() > 0) {
        }
    }

    net::monotonic_time now{1s};
    part_lab first{{}, 1};
    part_lab second{{}, 2};
    peer_link& at_first = first.link(2);
    peer_link& at_second = second.link(1);
};

} // namespace

BOOST_AUTO_TEST_CASE(a_batch_is_acknowledged_by_a_report) {
    two_nodes nodes;
    nodes.first.joined.vector.advance({1, 1}, 5);
    nodes.second.joined.vector.advance({1, 1}, 5);
    BOOST_TEST(nodes.deliver_second() == 0U);
    const net::monotonic_time due = nodes.now + 20ms;
    nodes.second.acks.schedule(due);
    BOOST_TEST((nodes.second.acks.next_due() == due));
    BOOST_TEST(nodes.deliver_second() == 0U);
    nodes.now = due;
    BOOST_TEST(nodes.deliver_second() == 1U);
    BOOST_TEST(count_holders(nodes.first.others, batches_of({1, 1}, 5)) == 1U);
    BOOST_TEST(count_holders(nodes.first.others, batches_of({1, 1}, 6)) == 0U);
}

BOOST_AUTO_TEST_CASE(a_peer_that_is_asked_reports_all_batches_that_it_has) {
    two_nodes nodes;
    nodes.second.joined.vector.advance({2, 1}, 3);
    nodes.first.acks.ask_all();
    BOOST_TEST(!nodes.at_first.has_answered());
    nodes.deliver_first();
    BOOST_TEST(!nodes.at_first.has_answered());
    nodes.deliver_second();
    BOOST_TEST(nodes.at_first.has_answered());
    BOOST_TEST(nodes.at_first.has.at({2, 1}) == 3U);
}

BOOST_AUTO_TEST_CASE(a_node_reports_at_once_that_it_is_stopping) {
    two_nodes nodes;
    nodes.second.acks.set_phase(codec::node_phase::stopping);
    nodes.deliver_second();
    BOOST_TEST((nodes.at_first.phase == codec::node_phase::stopping));
}

BOOST_AUTO_TEST_CASE(peers_depend_on_each_other_while_their_links_differ) {
    two_nodes nodes;
    const auto count_dependent = [&] {
        nodes.now += 20ms;
        nodes.exchange();
        return int{nodes.at_first.is_dependent} + int{nodes.at_second.is_dependent};
    };
    BOOST_TEST(count_dependent() == 0);
    nodes.first.link(3);
    BOOST_TEST(count_dependent() == 2);
    BOOST_TEST(!nodes.first.acks.is_common_peer(nodes.at_first, {3, 1}));
    BOOST_TEST(nodes.second.others.peers().find(3) == nullptr);
    nodes.second.link(3);
    BOOST_TEST(count_dependent() == 0);
    BOOST_TEST(nodes.first.acks.is_common_peer(nodes.at_first, {3, 1}));
    // Another process of the same node is another peer.
    nodes.second.acks.link_down(nodes.now, link_id{3});
    nodes.second.acks.link_up(nodes.now, link_id{4}, {3, 2});
    BOOST_TEST(count_dependent() == 2);
}

BOOST_AUTO_TEST_CASE(a_vector_larger_than_a_frame_is_sent_in_pieces) {
    delta_options options;
    options.frames.vector_entries_max = 10;
    part_lab node(options);
    node.objects.set_wall_time(100);
    for (node_id origin = 10; origin < 35; ++origin) {
        node.joined.vector.advance({origin, 1}, 1);
    }
    peer_link& peer = node.link(2);
    const std::uint64_t probe = node.acks.ask(peer.id);
    node.acks.serve(node.now, peer);
    const auto frames = node.take(frame_kind::ack);
    BOOST_TEST_REQUIRE(frames.size() == 3U);
    batch_vector has;
    for (const codec::frame& each : frames) {
        const auto message = codec::decode<codec::ack>(each.payload(), options.frames);
        has.merge(from_wire(message.has));
        // Only the last frame has the probe and the time, since the peer needs the whole vector to use them.
        const bool is_last = &each == &frames.back();
        BOOST_TEST(message.has_more == !is_last);
        BOOST_TEST(message.asks == (is_last ? probe : 0U));
        BOOST_TEST(message.joined_us == (is_last ? 99U : 0U));
        BOOST_TEST((message.links != 0) == is_last);
    }
    BOOST_TEST((has == node.acks.joined()));
}

BOOST_AUTO_TEST_CASE(a_request_for_times_makes_the_peer_tell_its_time_to_all_its_peers) {
    two_nodes nodes;
    peer_link& third = nodes.second.link(3);
    nodes.second.acks.serve(nodes.now, third);
    static_cast<void>(nodes.second.take(frame_kind::ack));
    nodes.second.objects.set_wall_time(100);
    BOOST_TEST(nodes.first.acks.hurry_times(nodes.now, 1s, false));
    nodes.deliver_first();
    nodes.second.acks.serve(nodes.now, third);
    const auto frames = nodes.second.take(frame_kind::ack);
    BOOST_TEST_REQUIRE(frames.size() == 1U);
    const auto message = codec::decode<codec::ack>(frames[0].payload(), {});
    BOOST_TEST(message.joined_us == 99U);
    BOOST_TEST(!message.wants_times);
}

BOOST_AUTO_TEST_CASE(no_time_is_settled_while_a_process_is_known_only_by_its_row) {
    // A further member, or a later process of the linked one.
    for (const crdt::replica_id& distant : {crdt::replica_id{3, 1}, crdt::replica_id{2, 2}}) {
        two_nodes nodes;
        nodes.first.objects.set_wall_time(100);
        nodes.first.acks.receive(nodes.now, nodes.at_first, {.joined_us = 90, .stable_us = 80});
        BOOST_TEST(nodes.first.times.stable() == 80U);
        nodes.first.members.merge({.node = distant.node, .incarnation = distant.incarnation});
        BOOST_TEST(nodes.first.times.here() == 0U);
        BOOST_TEST(nodes.first.times.stable() == 0U);
        BOOST_TEST(!nodes.first.others.has_joined(distant.node, {}));
    }
}

BOOST_AUTO_TEST_CASE(a_report_that_fails_a_check_changes_nothing) {
    two_nodes nodes;
    const codec::ack wrong{.has = {{{9, 1}, 7}}, .answers = 1000};
    BOOST_CHECK_THROW(nodes.first.acks.receive(nodes.now, nodes.at_first, wrong), std::system_error);
    BOOST_TEST(nodes.at_first.has.at({9, 1}) == 0U);
    BOOST_TEST(count_holders(nodes.first.others, batches_of({9, 1}, 1)) == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
