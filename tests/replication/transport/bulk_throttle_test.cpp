// The throttle on a model of a path, and the estimate of the round trip.
#include "transport/bulk_throttle.hpp"
#include "transport/round_trip_estimator.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <utility>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(bulk_throttle_test)

namespace {

using namespace std::chrono_literals;

/// A sender with an endless backlog, behind a bottleneck with an endless queue.
struct model_path {
    struct figures {
        std::int64_t used_percent = 0;
        /// The longest time for which a control frame would have waited.
        std::int64_t queue_ms = 0;
    };

    figures run_for(net::nanoseconds time) {
        net::nanoseconds used{0};
        net::nanoseconds queue{0};
        for (const net::monotonic_time end = now + time; now < end; now += turn) {
            for (; !pongs.empty() && pongs.front().first <= now; pongs.pop_front()) {
                throttle.pong_received(now, pongs.front().second);
            }
            free_at = std::max(free_at, now);
            while (throttle.wants_ping() || throttle.ready_at(now) <= now) {
                if (throttle.wants_ping()) {
                    ping();
                    continue;
                }
                const std::size_t bytes = throttle.step_bytes();
                const net::nanoseconds takes(bytes * 1'000'000'000 / bytes_per_second);
                throttle.sent(bytes);
                free_at += takes;
                used += takes;
            }
            queue = std::max(queue, free_at - now);
        }
        return {100 * used / time, queue / 1ms};
    }

    void ping() { pongs.emplace_back(free_at + round_trip, throttle.ping_sent(now)); }

    std::uint64_t bytes_per_second;
    net::nanoseconds round_trip;
    /// The length of a turn of the sender's loop.
    net::nanoseconds turn = 1ms;
    bulk_throttle throttle{5ms};
    net::monotonic_time now = {};
    net::monotonic_time free_at = {};
    std::deque<std::pair<net::monotonic_time, std::uint64_t>> pongs = {};
};

void expect_full_use_and_short_queue(model_path& path) {
    path.run_for(3s + 30 * path.round_trip);
    const model_path::figures seen = path.run_for(16s);
    BOOST_TEST_CONTEXT(path.bytes_per_second << " B/s, " << path.round_trip / 1ms << " ms") {
        BOOST_TEST(seen.used_percent >= 90);
        BOOST_TEST(seen.queue_ms <= 25 + path.round_trip / 2ms);
    }
}

} // namespace

BOOST_AUTO_TEST_CASE(a_path_is_used_fully_with_a_short_queue) {
    for (const std::uint64_t rate : {1'000'000U, 100'000'000U}) {
        for (const net::nanoseconds round_trip : {1ms, 20ms, 300ms}) {
            model_path path{rate, round_trip};
            path.ping();
            expect_full_use_and_short_queue(path);
        }
    }
}

BOOST_AUTO_TEST_CASE(the_window_follows_changes_of_the_path) {
    model_path path{50'000'000, 1ms};
    path.ping();
    path.run_for(1s);
    path.bytes_per_second = 2'000'000;
    expect_full_use_and_short_queue(path);
    path.round_trip = 200ms;
    expect_full_use_and_short_queue(path);
    path.bytes_per_second = 50'000'000;
    expect_full_use_and_short_queue(path);
}

BOOST_AUTO_TEST_CASE(long_turns_of_the_loop_are_not_taken_for_a_slow_network) {
    for (const net::nanoseconds turn : {20ms, 100ms}) {
        model_path path{100'000'000, 100us};
        path.ping();
        path.run_for(5ms);
        path.turn = turn;
        path.run_for(40 * turn);
        BOOST_TEST(path.run_for(8s).used_percent >= 80);
    }
}

BOOST_AUTO_TEST_CASE(only_the_pong_of_an_open_ping_opens_the_window) {
    const net::monotonic_time now;
    bulk_throttle throttle(5ms);
    throttle.sent(1'000'000);
    const std::uint64_t first = throttle.ping_sent(now);
    const std::uint64_t second = throttle.ping_sent(now);
    BOOST_TEST(!throttle.pong_received(now, 0));
    BOOST_TEST(!throttle.pong_received(now, second + 1));
    BOOST_TEST((throttle.ready_at(now) == net::no_deadline));
    BOOST_TEST(throttle.pong_received(now, second).has_value());
    BOOST_TEST(!throttle.pong_received(now, first));
    BOOST_TEST((throttle.ready_at(now) <= now));
}

BOOST_AUTO_TEST_CASE(the_round_trip_ignores_one_outage_and_follows_a_lasting_change) {
    round_trip_estimator estimator;
    const auto after = [&](net::nanoseconds sent, net::nanoseconds taken) {
        estimator.add(net::monotonic_time(sent), net::monotonic_time(sent + taken));
        return estimator.estimate() / 1ms;
    };
    BOOST_TEST(after(0s, 90ms) == 90);
    BOOST_TEST(after(1s, 10ms) == 10);
    BOOST_TEST(after(2s, 10ms) == 10);
    BOOST_TEST(after(3s, 1500ms) == 10);
    BOOST_TEST(after(4s, 500ms) == 10);
    BOOST_TEST(after(5s, 10ms) == 10);
    BOOST_TEST(after(6s, 10ms) == 10);
    BOOST_TEST(after(7s, 250ms) == 10);
    BOOST_TEST(after(8s, 250ms) == 250);
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
