// Tests each component of `ack_exchange` in isolation.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/progress/ack_writer.hpp"
#include "shard/progress/neighbourhood.hpp"
#include "shard/progress/peer_link.hpp"
#include "shard/progress/probe_log.hpp"
#include "shard/progress/relay.hpp"
#include "shard/progress/tracked_vector.hpp"
#include "shard/progress/vector_ack.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(ack_parts_test)

namespace {

using namespace std::chrono_literals;

constexpr net::monotonic_time now{1s};

tracked_vector vector_of(std::uint64_t origins) {
    tracked_vector made;
    for (node_id node = 1; node <= origins; ++node) {
        made.advance({node, 1}, 1);
    }
    return made;
}

/// The link from node 1 to its only peer.
struct lone_link {
    peer_table peers{1};
    neighbourhood around{peers};
    peer_link to{link_id{1}, {2, 1}, peers, around};
};

} // namespace

// --- probe_log: a node finds out whether a peer's reports are up to date.

BOOST_AUTO_TEST_CASE(an_answer_settles_all_earlier_questions) {
    probe_log questions;
    const std::uint64_t first = questions.ask();
    const std::uint64_t second = questions.ask();
    BOOST_TEST(questions.take_probe() == second);
    BOOST_TEST(questions.take_probe() == 0U);
    BOOST_TEST(!questions.is_answered(first));
    BOOST_TEST(questions.receive_answer(second));
    BOOST_TEST(!questions.receive_answer(first));
    BOOST_TEST(questions.is_answered(first));
}

BOOST_AUTO_TEST_CASE(an_answer_to_a_question_that_was_not_sent_is_refused) {
    probe_log questions;
    const std::uint64_t question = questions.ask();
    BOOST_CHECK_THROW(questions.check_answer(question), std::system_error);
    BOOST_TEST(questions.take_probe() == question);
    questions.check_answer(question);
}

BOOST_AUTO_TEST_CASE(a_question_of_the_peer_is_answered_once) {
    probe_log questions;
    questions.receive_probe(7);
    // The next report contains no question.
    questions.receive_probe(0);
    BOOST_TEST(questions.take_unanswered() == 7U);
    BOOST_TEST(!questions.has_unanswered());
}

// --- tracked_vector and vector_ack

BOOST_AUTO_TEST_CASE(only_a_reader_that_has_missed_a_whole_incarnation_visits_all_entries) {
    tracked_vector joined = vector_of(3);
    const auto visits_since = [&joined](std::uint64_t seen) {
        std::size_t count = 0;
        joined.visit_changes(seen, [&count](const crdt::replica_id&, std::uint64_t) { ++count; });
        return count;
    };
    const std::uint64_t early = joined.revision();
    joined.advance({2, 1}, 2);
    const std::uint64_t late = joined.revision();
    joined.advance({2, 2}, 1);
    BOOST_TEST(visits_since(early) == 2U);
    joined.advance({2, 3}, 1);
    BOOST_TEST(visits_since(late) == 2U);
    BOOST_TEST(visits_since(early) == joined.entries().size());
}

BOOST_AUTO_TEST_CASE(a_reader_visits_the_entries_that_changed_since_a_revision) {
    tracked_vector joined = vector_of(3);
    const std::uint64_t seen = joined.revision();
    BOOST_TEST(joined.advance({2, 1}, 5));
    BOOST_TEST(!joined.advance({3, 1}, 1));
    std::vector<std::uint64_t> visited;
    const auto visit = [&](const crdt::replica_id& origin, std::uint64_t /*number*/) {
        visited.push_back(origin.node);
    };
    joined.visit_changes(seen, visit);
    BOOST_TEST(visited == std::vector<std::uint64_t>{2});
    visited.clear();
    joined.assign(joined.entries());
    joined.visit_changes(joined.revision() - 1, visit);
    BOOST_TEST(visited.size() == 3U);
}

BOOST_AUTO_TEST_CASE(an_entry_of_the_vector_is_reported_again_only_after_it_has_changed) {
    tracked_vector joined = vector_of(3);
    vector_ack report;
    BOOST_TEST(!report.is_complete(joined));
    BOOST_TEST(report.take_unreported(joined).size() == 3U);
    BOOST_TEST(report.is_complete(joined));
    joined.advance({2, 1}, 5);
    const auto unreported = report.take_unreported(joined);
    BOOST_TEST((unreported == std::vector<codec::vector_entry>{{{2, 1}, 5}}));
}

BOOST_AUTO_TEST_CASE(reports_of_single_entries_can_complete_the_vector) {
    tracked_vector joined = vector_of(3);
    vector_ack report;
    (void)report.take_unreported(joined);
    const std::vector<crdt::replica_id> changed{{1, 1}, {2, 1}};
    for (const crdt::replica_id& each : changed) {
        joined.advance(each, 5);
    }
    for (const crdt::replica_id& each : changed) {
        BOOST_TEST(!report.is_complete(joined));
        BOOST_TEST(report.take_unreported(joined, {&each, 1}).size() == 1U);
    }
    BOOST_TEST(report.is_complete(joined));
    BOOST_TEST(report.take_unreported(joined).empty());
}

BOOST_AUTO_TEST_CASE(hundreds_of_steady_writers_do_not_cause_reports_of_unchanged_entries) {
    tracked_vector joined = vector_of(1000);
    vector_ack report;
    (void)report.take_unreported(joined);
    for (std::uint64_t number = 5; number < 8; ++number) {
        for (std::uint64_t writer = 1; writer <= 200; ++writer) {
            joined.advance({node_id(writer), 1}, number);
        }
        BOOST_TEST(report.take_unreported(joined).size() == 200U);
    }
}

BOOST_AUTO_TEST_CASE(the_whole_vector_is_repeated_page_by_page) {
    tracked_vector joined = vector_of(page_entries + 10);
    vector_ack report;
    (void)report.take_unreported(joined);
    joined.advance({1, 1}, 2);
    std::vector<codec::vector_entry> page = report.take_unreported(joined);
    report.add_page(joined, page);
    // The page already contains the changed entry, so add_page() does not add this entry again.
    BOOST_TEST(page.size() == page_entries);
    BOOST_TEST(std::ranges::is_sorted(page));
    for (const std::size_t expected : {std::size_t{10}, page_entries}) {
        page.clear();
        report.add_page(joined, page);
        BOOST_TEST(page.size() == expected);
    }
}

// --- ack_writer

BOOST_AUTO_TEST_CASE(a_row_larger_than_a_frame_is_sent_in_pieces) {
    codec::limits limits;
    limits.vector_entries_max = 10;
    protocol_output out;
    codec::ack head;
    head.asks = 4;
    lone_link link;
    ack_writer writer(head, limits, out, link.to.id);
    codec::peer_ack row{.about = {1, 1}, .joined_us = 99};
    for (node_id node = 1; node <= 20; ++node) {
        row.has.push_back({{node, 1}, 1});
    }
    writer.add(row);
    writer.finish(false);
    BOOST_TEST_REQUIRE(out.frames.size() == 3U);
    std::vector<codec::vector_entry> has;
    for (const protocol_output::outgoing& each : out.frames) {
        const auto message = codec::decode<codec::ack>(each.frame.payload(), limits);
        BOOST_TEST_REQUIRE(message.peers.size() == 1U);
        has.insert(has.end(), message.peers[0].has.begin(), message.peers[0].has.end());
        // Only the last frame has the fields `asks` and `joined_us`, since the peer needs the whole row to use them.
        const bool is_last = &each == &out.frames.back();
        BOOST_TEST(message.tells_more == !is_last);
        BOOST_TEST(message.asks == (is_last ? 4U : 0U));
        BOOST_TEST(message.peers[0].joined_us == (is_last ? 99U : 0U));
    }
    BOOST_TEST((has == row.has));
}

BOOST_AUTO_TEST_CASE(a_row_sent_in_pieces_has_all_neighbours_in_the_last_piece) {
    codec::limits limits;
    limits.vector_entries_max = 10;
    protocol_output out;
    lone_link link;
    ack_writer writer({}, limits, out, link.to.id);
    codec::peer_ack row{.about = {1, 1}, .tells_neighbours = true};
    for (node_id node = 1; node <= 20; ++node) {
        row.has.push_back({{node, 1}, 1});
        row.neighbours.push_back(node);
    }
    writer.add(row);
    writer.finish(false);
    std::size_t entries = 0;
    for (const protocol_output::outgoing& each : out.frames) {
        entries += codec::decode<codec::ack>(each.frame.payload(), limits).peers.at(0).has.size();
    }
    BOOST_TEST(entries == 20U);
    const auto last = codec::decode<codec::ack>(out.frames.back().frame.payload(), limits);
    BOOST_TEST(last.peers.at(0).neighbours.size() == 20U);
}

// --- neighbourhood

BOOST_AUTO_TEST_CASE(a_node_is_absent_if_no_peer_is_linked_to_it_and_no_recent_report_mentions_it) {
    peer_table peers(1);
    neighbourhood around(peers);
    peers.meet({2, 1})->neighbours = {3};
    const known_peer& behind = *peers.meet({3, 1});
    BOOST_TEST(!around.is_present(now, behind));
    around.set_linked({{2, 1}});
    BOOST_TEST(around.is_linked(2));
    BOOST_TEST(!around.is_linked(3));
    BOOST_TEST(around.is_present(now, behind));
    around.set_linked({});
    BOOST_TEST(!around.is_present(now, behind));
    peers.set_relayed({3, 1}, now);
    BOOST_TEST(around.is_present(now, behind));
    BOOST_TEST(!around.is_present(now + 1min, behind));
}

// --- relay

namespace {

/// Node 1, which relays reports about other nodes to node 2.
struct relay_lab {
    /// Adds a node that is linked to node 1 and has joined a batch of node 9.
    void add_node(node_id node) {
        peers.raise_vector({node, 1}, {9, 1}, 1);
        linked.push_back({node, 1});
        around.set_linked(linked);
    }

    std::vector<codec::peer_ack> rows() {
        std::vector<codec::peer_ack> added;
        to.add_rows(now, questions, added);
        return added;
    }

    peer_table peers{1};
    neighbourhood around{peers};
    std::vector<crdt::replica_id> linked;
    probe_log questions;
    replication::relay to{{2, 1}, peers, around};
};

} // namespace

BOOST_AUTO_TEST_CASE(only_new_entries_are_relayed) {
    relay_lab node;
    node.add_node(3);
    BOOST_TEST(node.rows().size() == 1U);
    BOOST_TEST(node.rows().empty());
    node.peers.raise_vector({3, 1}, {8, 1}, 5);
    const auto rows = node.rows();
    BOOST_TEST_REQUIRE(rows.size() == 1U);
    BOOST_TEST((rows[0].has == std::vector<codec::vector_entry>{{{8, 1}, 5}}));
}

BOOST_AUTO_TEST_CASE(a_report_is_not_relayed_to_a_peer_that_gets_it_directly) {
    relay_lab node;
    node.peers.meet({2, 1})->neighbours = {3};
    node.add_node(3);
    node.add_node(4);
    const auto rows = node.rows();
    BOOST_TEST_REQUIRE(rows.size() == 1U);
    BOOST_TEST(rows[0].about.node == 4U);
}

BOOST_AUTO_TEST_CASE(a_row_is_not_relayed_to_the_peer_that_sent_it) {
    relay_lab node;
    node.add_node(3);
    BOOST_TEST(node.rows().size() == 1U);
    const known_peer& known = *node.peers.find(3);
    const bool was_up_to_date = node.to.is_up_to_date(known);
    BOOST_TEST(was_up_to_date);
    node.peers.raise_vector({3, 1}, {8, 1}, 5);
    node.to.received(known, 0, 0, was_up_to_date);
    BOOST_TEST(node.rows().empty());
}

BOOST_AUTO_TEST_CASE(the_next_page_is_sent_once_the_peer_has_acknowledged_the_previous_one) {
    relay_lab node;
    for (node_id each = 10; each < 510; ++each) {
        node.add_node(each);
    }
    const std::size_t first = node.rows().size();
    BOOST_TEST(first < 500U);
    BOOST_TEST(node.to.has_more());
    BOOST_TEST(node.rows().empty());
    BOOST_TEST(node.questions.receive_answer(node.questions.take_probe()));
    BOOST_TEST(node.rows().size() == 500 - first);
    BOOST_TEST(!node.to.has_more());
}

BOOST_AUTO_TEST_CASE(rows_of_all_nodes_are_relayed_even_if_most_rows_change_between_reports) {
    relay_lab node;
    for (node_id each = 10; each < 1510; ++each) {
        node.add_node(each);
    }
    int acks = 0;
    for (std::uint64_t number = 2; !node.to.has_sent_all() && acks < 20; ++number, ++acks) {
        (void)node.rows();
        node.questions.receive_answer(node.questions.take_probe());
        for (node_id each = 10; each < 1010; ++each) {
            node.peers.raise_vector({each, 1}, {9, 1}, number);
        }
    }
    BOOST_TEST(acks < 20);
    BOOST_TEST(node.to.has_more());
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
