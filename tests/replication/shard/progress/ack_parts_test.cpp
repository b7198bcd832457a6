// Tests each component of `ack_exchange` in isolation.
#include <phoenix/codec/detail/messages.hpp>
#include <phoenix/replication/error.hpp>

#include "shard/progress/peer_table.hpp"
#include "shard/progress/probe_log.hpp"
#include "shard/progress/tracked_vector.hpp"
#include "shard/progress/vector_ack.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <cstdint>
#include <system_error>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(ack_parts_test)

namespace {

tracked_vector vector_of(std::uint64_t origins) {
    tracked_vector made;
    for (node_id node = 1; node <= origins; ++node) {
        made.advance({node, 1}, 1);
    }
    return made;
}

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
    joined.visit_changes(0, visit);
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

// --- peer_table

BOOST_AUTO_TEST_CASE(only_the_node_that_has_left_last_keeps_its_whole_vector) {
    peer_table peers(1);
    for (const crdt::replica_id& each : {crdt::replica_id{2, 1}, crdt::replica_id{3, 1}}) {
        peers.link_up(each);
        peers.raise_vector(each, {1, 1}, 5);
        peers.raise_vector(each, {9, 1}, 7);
    }
    peers.link_down(2);
    BOOST_TEST(peers.find(2)->has.size() == 2U);
    peers.link_down(3);
    BOOST_TEST(peers.find(2)->is_retired);
    BOOST_TEST(peers.find(2)->has.size() == 1U);
    BOOST_TEST(peers.find(2)->has.at({1, 1}) == 5U);
    BOOST_TEST(peers.find(3)->has.size() == 2U);
}

BOOST_AUTO_TEST_CASE(the_reports_of_a_former_incarnation_are_ignored) {
    peer_table peers(1);
    peers.link_up({2, 1});
    peers.raise_vector({2, 1}, {1, 1}, 5);
    peers.link_up({2, 2});
    peers.raise_vector({2, 1}, {1, 1}, 6);
    peers.raise_times({2, 1}, 7, 7);
    BOOST_TEST(peers.find(2)->has.empty());
    BOOST_TEST(peers.find(2)->joined_us == 0U);
    BOOST_TEST(peers.find(2)->links == 2U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
