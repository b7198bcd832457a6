// Tests the conditions under which a node uses the short forms of batches and reports.
#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <string>

namespace phoenix::replication::testing {

using namespace std::chrono_literals;
using codec::frame_kind;

BOOST_AUTO_TEST_SUITE(short_frames_test)

namespace {

constexpr std::uint64_t earlier_features = codec::feature::delayed_reports;
constexpr std::uint64_t all_features = earlier_features | codec::feature::short_frames;

[[nodiscard]] lab linked_pair(const delta_options& how = {}) {
    lab bench(3, how);
    bench.set_features(all_features);
    bench.connect(0, 1);
    bench.settle();
    return bench;
}

/// Increments a counter repeatedly, each time in a separate batch.
void count_slowly(lab& bench, std::size_t node, int times) {
    for (; times > 0; --times) {
        bench.count(node, "hits", 1);
        bench.pass(1ms);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(all_batches_after_the_first_are_short_and_so_are_their_reports) {
    lab bench = linked_pair();
    const std::size_t reports_before = bench.sent(1, 0, frame_kind::report).size();
    count_slowly(bench, 0, 10);
    bench.pass(report_options().interval);
    BOOST_TEST(bench.count(1, "hits") == 10);
    BOOST_TEST(bench.holders(0, 10) == 1U);
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch).size() == 1U);
    BOOST_TEST(bench.sent(0, 1, frame_kind::short_batch).size() == 9U);
    BOOST_TEST(bench.sent(1, 0, frame_kind::report).size() == reports_before);
}

BOOST_AUTO_TEST_CASE(a_peer_of_an_earlier_release_gets_no_short_frames) {
    lab bench = linked_pair();
    bench.set_features(earlier_features);
    bench.connect(0, 2);
    count_slowly(bench, 0, 10);
    count_slowly(bench, 2, 10);
    bench.settle();
    BOOST_TEST(bench.count(2, "hits") == 20);
    BOOST_TEST(bench.sent(0, 2, frame_kind::short_batch).empty());
    BOOST_TEST(bench.sent(0, 2, frame_kind::short_report).empty());
}

BOOST_AUTO_TEST_CASE(a_short_batch_is_forwarded_in_the_full_form_that_its_origin_logged) {
    lab bench = linked_pair();
    bench.connect(1, 2);
    count_slowly(bench, 0, 3);
    const auto forwarded = bench.sent(1, 2, frame_kind::batch);
    BOOST_TEST_REQUIRE(forwarded.size() == 3U);
    const logged_batch* const logged = bench.machine(0).log().find(bench.replica(0), 3);
    BOOST_TEST(std::ranges::equal(forwarded.back().bytes(), logged->frames.front().bytes()));
}

BOOST_AUTO_TEST_CASE(the_first_batch_on_a_new_connection_is_not_short) {
    lab bench = linked_pair();
    count_slowly(bench, 0, 3);
    bench.disconnect(0, 1);
    bench.connect(0, 1);
    bench.settle();
    count_slowly(bench, 0, 3);
    BOOST_TEST(bench.count(1, "hits") == 6);
    BOOST_TEST(bench.sent(0, 1, frame_kind::batch).size() == 2U);
}

BOOST_AUTO_TEST_CASE(a_batch_that_follows_a_forwarded_batch_is_not_short) {
    lab bench = linked_pair();
    bench.connect(0, 2);
    for (int round = 0; round < 3; ++round) {
        count_slowly(bench, 0, 2);
        count_slowly(bench, 2, 1);
    }
    BOOST_TEST(bench.count(1, "hits") == 9);
    BOOST_TEST(bench.sent(0, 1, frame_kind::short_batch).size() == 3U);
}

BOOST_AUTO_TEST_CASE(a_batch_that_follows_a_batch_in_parts_is_not_short) {
    delta_options how;
    how.frames.key_bytes_max = 256;
    how.filled_frame_bytes = 2048;
    lab bench = linked_pair(how);
    count_slowly(bench, 0, 2);
    add(bench, 0, "basket", std::string(5000, 'x'));
    bench.settle();
    count_slowly(bench, 0, 2);
    BOOST_TEST(bench.count(1, "hits") == 4);
    BOOST_TEST(bench.sent(0, 1, frame_kind::short_batch).size() == 2U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
