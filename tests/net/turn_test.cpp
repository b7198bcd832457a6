// The work of one turn of the loop can be limited and measured.
#include <phoenix/net/loop.hpp>
#include <phoenix/net/metrics.hpp>
#include <phoenix/net/turn_budget.hpp>

#include "kernel/machine.hpp"
#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <cstdint>

BOOST_AUTO_TEST_SUITE(turns)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

task<> spend_a_budget() {
    const loop& here = co_await this_loop();
    turn_budget budget(here, 100);
    BOOST_TEST(!budget.spend(60));
    co_await yield();
    BOOST_TEST(budget.spend(60));
    co_await next_turn();
    BOOST_TEST(!budget.spend(60));
}

task<> compute_in_three_turns(histogram* times) {
    loop& here = co_await this_loop();
    here.measure_turns(times);
    for (int turn = 0; turn < 3; ++turn) {
        for (const nanoseconds end = detail::machine::thread_time() + 2ms;
             detail::machine::thread_time() < end;) {
        }
        co_await next_turn();
    }
    here.measure_turns(nullptr);
    const std::uint64_t measured = times->snapshot().count();
    co_await next_turn();
    BOOST_TEST(times->snapshot().count() == measured);
}

} // namespace

ON_EACH_DRIVER(a_budget_is_renewed_in_each_turn) {
    loop here(options_on(driver));
    here.run(spend_a_budget());
}

ON_EACH_DRIVER(the_cpu_time_of_each_turn_is_recorded_on_request) {
    loop here(options_on(driver));
    histogram times;
    here.run(compute_in_three_turns(&times));
    BOOST_TEST(times.snapshot().count() >= 3U);
    BOOST_TEST(times.snapshot().max() >= 2'000'000U);
    BOOST_TEST(times.snapshot().max() <= times.snapshot().sum() - 4'000'000U);
}

BOOST_AUTO_TEST_SUITE_END()
