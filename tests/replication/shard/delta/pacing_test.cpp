// How a node limits the rate of its batches, delays its reports, and evicts a batch once all members have it.
#include "lab.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>
#include <random>
#include <string>

namespace phoenix::replication::testing {

using namespace std::chrono_literals;
using codec::frame_kind;

namespace {

/// Returns a full mesh of the given size. Its nodes have nothing more to send.
[[nodiscard]] lab quiet_mesh(std::size_t nodes, const delta_options& options = {}) {
    lab bench(nodes, options);
    bench.connect_all();
    bench.settle();
    return bench;
}

[[nodiscard]] delta_options keeping_nothing() {
    delta_options options;
    options.buffer_bytes_kept = 0;
    return options;
}

} // namespace

BOOST_AUTO_TEST_SUITE(pacing_test)

BOOST_AUTO_TEST_CASE(infrequent_changes_are_sent_at_once_but_acknowledged_together) {
    lab bench = quiet_mesh(2);
    const std::size_t reports_before = bench.sent(1, 0, frame_kind::ack).size();
    for (int number = 1; number <= 100; ++number) {
        bench.count(0, "hits", 1);
        bench.pass(0ns);
        BOOST_TEST_REQUIRE(bench.count(1, "hits") == number);
        bench.pass(1ms);
    }
    BOOST_TEST(bench.sent(1, 0, frame_kind::ack).size() - reports_before <= 5U);
    bench.pass(ack_options().interval);
    BOOST_TEST(bench.holders(0, 100) == 1U);
}

BOOST_AUTO_TEST_CASE(changes_share_batches_while_the_load_lasts) {
    lab bench = quiet_mesh(2);
    std::int64_t number = 0;
    const auto batches_for_a_hundred = [&](net::nanoseconds gap) {
        const std::uint64_t before = bench.machine(0).counters().batches_made;
        for (const std::int64_t last = number + 100; number < last;) {
            bench.count(0, "hits", 1);
            bench.pass(gap);
            BOOST_TEST_REQUIRE(bench.count(1, "hits") >= ++number - 10);
        }
        return bench.machine(0).counters().batches_made - before;
    };
    for (int round = 0; round < 3; ++round) {
        batches_for_a_hundred(25us);
    }
    BOOST_TEST(batches_for_a_hundred(25us) <= 11U);
    BOOST_TEST(batches_for_a_hundred(50us) >= 90U);
}

BOOST_AUTO_TEST_CASE(changes_at_random_times_do_not_wait) {
    lab bench = quiet_mesh(2);
    std::mt19937 random(7);
    std::exponential_distribution<double> gap_ns(20'000 / 1e9);
    for (int number = 1; number <= 2000; ++number) {
        bench.count(0, "hits", 1);
        bench.pass(0ns);
        BOOST_TEST_REQUIRE(bench.count(1, "hits") == number);
        bench.pass(net::nanoseconds(static_cast<std::int64_t>(gap_ns(random))));
    }
}

BOOST_AUTO_TEST_CASE(a_change_right_after_one_burst_does_not_wait) {
    lab bench = quiet_mesh(2);
    for (int number = 0; number < 100; ++number) {
        bench.count(0, "hits", 1);
    }
    bench.pass(1us);
    bench.count(0, "hits", 1);
    bench.pass(0ns);
    BOOST_TEST(bench.count(1, "hits") == 101);
}

BOOST_AUTO_TEST_CASE(a_change_waits_one_interval_at_most_after_many_batches_were_closed_on_demand) {
    lab bench = quiet_mesh(2);
    for (int number = 0; number < 200; ++number) {
        bench.count(0, "hits", 1);
        (void)bench.machine(0).close_batch(bench.now());
    }
    bench.pass(0ns);
    bench.count(0, "hits", 1);
    bench.pass(0ns);
    bench.count(0, "hits", 1);
    bench.pass(delta_options().batch_interval_min);
    BOOST_TEST(bench.count(1, "hits") == 202);
}

BOOST_AUTO_TEST_CASE(a_change_does_not_wait_if_few_others_would_share_its_batch) {
    lab bench = quiet_mesh(2);
    for (int number = 1; number <= 100; ++number) {
        bench.count(0, "hits", 1);
        bench.pass(0ns);
        BOOST_TEST_REQUIRE(bench.count(1, "hits") == number);
        bench.pass(100us);
    }
}

BOOST_AUTO_TEST_CASE(an_answer_to_a_change_of_the_peer_is_not_paced) {
    lab bench = quiet_mesh(2);
    for (std::size_t number = 1; number <= 10; ++number) {
        bench.count(number % 2, "turns", 1);
        bench.pass(1us);
        BOOST_TEST_REQUIRE(bench.count(1 - number % 2, "turns") == static_cast<std::int64_t>(number));
    }
}

BOOST_AUTO_TEST_CASE(a_requested_report_is_not_delayed) {
    lab bench = quiet_mesh(3);
    bench.count(0, "hits", 1);
    bench.pass(1ms);
    BOOST_TEST(bench.holders(0, 1) == 0U);
    bench.machine(0).request_acks();
    bench.pass(0ns);
    BOOST_TEST(bench.holders(0, 1) == 2U);
}

BOOST_AUTO_TEST_CASE(the_first_batches_on_a_link_are_reported_at_once) {
    lab bench(2);
    fill(bench, 0, 1);
    bench.connect(0, 1);
    bench.pass(0ns);
    BOOST_TEST(bench.holders(0, 1) == 1U);
}

BOOST_AUTO_TEST_CASE(a_small_window_does_not_wait_for_delayed_reports) {
    delta_options options;
    options.frames.frame_bytes_max = 1024;
    options.frames.key_bytes_max = 256;
    options.window_bytes = 1024;
    lab bench = quiet_mesh(2, options);
    fill(bench, 0, 1);
    // This batch fits into the window only when the small one before it has been acknowledged.
    add(bench, 0, "large", std::string(700, 'x'));
    (void)bench.machine(0).close_batch(bench.now());
    bench.pass(0ns);
    BOOST_TEST(bench.set(1, "large").size() == 1U);
}

BOOST_AUTO_TEST_CASE(batches_grow_while_a_peer_has_a_backlog) {
    lab bench = quiet_mesh(2);
    bench.hold(0, 1);
    add(bench, 0, "large", std::string(20'000, 'x'));
    for (int number = 0; number < 100; ++number) {
        bench.pass(100us);
        bench.count(0, "hits", 1);
    }
    BOOST_TEST(bench.machine(0).counters().batches_made == 2U);
}

BOOST_AUTO_TEST_CASE(batches_that_all_members_have_are_evicted_early) {
    lab bench = quiet_mesh(3, keeping_nothing());
    fill(bench, 0, 20);
    bench.settle();
    for (std::size_t node = 0; node < 3; ++node) {
        BOOST_TEST(bench.machine(node).log().batches() == 0U);
    }
}

BOOST_AUTO_TEST_CASE(batches_that_an_absent_member_lacks_are_kept) {
    lab bench = quiet_mesh(3, keeping_nothing());
    bench.disconnect(0, 2);
    bench.disconnect(1, 2);
    fill(bench, 0, 20);
    bench.settle();
    bench.connect(1, 2);
    bench.settle();
    BOOST_TEST(bench.machine(2).counters().batches_joined == 20U);
    BOOST_TEST(bench.machine(2).counters().transfers_joined == 0U);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
