// Once nodes share a cluster time, changing a machine's wall clock does not affect that time.
#include <phoenix/replication/membership/cluster_clock.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(cluster_clock_test)

namespace {

using namespace std::chrono_literals;

constexpr net::monotonic_time start{1s};
constexpr std::uint64_t wall_us = 1'700'000'000'000'000;

std::uint64_t agreed(std::vector<std::chrono::microseconds> ahead) {
    cluster_clock clock(start, wall_us);
    clock.agree(std::move(ahead));
    return clock.at(start) - wall_us;
}

} // namespace

BOOST_AUTO_TEST_CASE(the_clock_starts_at_the_wall_time_and_follows_the_steady_clock) {
    const cluster_clock clock(start, wall_us);
    BOOST_TEST(clock.at(start) == wall_us);
    BOOST_TEST(clock.at(start + 1500us) == wall_us + 1500);
    BOOST_TEST(!clock.is_agreed());
}

BOOST_AUTO_TEST_CASE(nodes_that_start_together_agree_on_the_median_time_or_the_earlier_of_two) {
    BOOST_TEST(agreed({}) == 0U);
    BOOST_TEST(agreed({1h}) == 0U);
    BOOST_TEST(agreed({-1h}) == static_cast<std::uint64_t>(std::chrono::microseconds(-1h).count()));
    BOOST_TEST(agreed({1h, 5us}) == 5U);
    BOOST_TEST(agreed({-1h, 5us}) == 0U);
}

BOOST_AUTO_TEST_CASE(a_starting_node_may_set_its_clock_back_but_a_running_node_may_not) {
    cluster_clock clock(start, wall_us);
    clock.take_over(-1h);
    BOOST_TEST(clock.is_agreed());
    BOOST_TEST(clock.at(start) == wall_us - 3'600'000'000);
    clock.follow(-1s, start, wall_us);
    BOOST_TEST(clock.at(start) == wall_us - 3'600'000'000);
    clock.follow(1s, start, wall_us);
    BOOST_TEST(clock.at(start) == wall_us - 3'599'000'000);
}

BOOST_AUTO_TEST_CASE(a_jump_of_the_cluster_time_is_followed_only_if_the_local_wall_clock_also_jumped) {
    cluster_clock clock(start, wall_us);
    clock.agree({});
    clock.follow(1h, start + 1min, wall_us + 60'000'000);
    BOOST_TEST(clock.at(start) == wall_us);
    // The machine was suspended for an hour: its steady clock stood still, but its wall clock kept running.
    clock.follow(1h, start + 1min, wall_us + 3'660'000'000);
    BOOST_TEST(clock.at(start) == wall_us + 3'600'000'000);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
