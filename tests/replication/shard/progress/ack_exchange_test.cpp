// Two nodes send each other reports. A report lists the sender's batches, and relays the reports of other nodes. It can
// also ask the receiver for a complete list of the receiver's batches. The test delivers the frames.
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
    BOOST_TEST(count_holders(nodes.first.acks, batches_of({1, 1}, 5)) == 1U);
    BOOST_TEST(count_holders(nodes.first.acks, batches_of({1, 1}, 6)) == 0U);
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

BOOST_AUTO_TEST_CASE(a_report_is_relayed_to_nodes_that_are_not_linked_to_its_sender) {
    two_nodes nodes;
    peer_link& third = nodes.first.link(3);
    nodes.first.acks.receive(nodes.now, third, {{{.about = {3, 1}, .has = {{{9, 1}, 7}}}}});
    nodes.now += 20ms;
    nodes.exchange();
    const known_peer* const known = nodes.second.acks.peers().find(3);
    BOOST_TEST_REQUIRE(known != nullptr);
    BOOST_TEST(known->has.at({9, 1}) == 7U);
}

BOOST_AUTO_TEST_CASE(a_report_that_fails_a_check_changes_nothing) {
    two_nodes nodes;
    const codec::ack wrong{{{.about = {2, 1}, .has = {{{9, 1}, 7}}}}, {}, {}, 0, 1000};
    BOOST_CHECK_THROW(nodes.first.acks.receive(nodes.now, nodes.at_first, wrong), std::system_error);
    BOOST_TEST(nodes.at_first.has.at({9, 1}) == 0U);
    BOOST_TEST(count_holders(nodes.first.acks, batches_of({9, 1}, 1)) == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
