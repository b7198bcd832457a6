#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>

BOOST_AUTO_TEST_SUITE(event_timers)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

task<> rings_at_its_time() {
    loop& here = co_await this_loop();
    event work;
    event_timer at(here, work);
    const monotonic_time due = here.now() + 2ms;
    at.set(due);
    at.set(due); // setting the same time again has no effect
    BOOST_TEST(!work.is_set());
    co_await work.wait();
    BOOST_TEST((here.now() >= due));
    work.reset();
    co_await sleep_for(3ms);
    BOOST_TEST(!work.is_set());
    // If a timer that has fired is set to the same time again, it fires again, even though that time has passed.
    at.set(due);
    co_await work.wait();
}

task<> is_moved_and_taken_back() {
    loop& here = co_await this_loop();
    event work;
    event_timer at(here, work);
    at.set(here.now() + 1ms);
    at.set(here.now() + 1h);
    co_await sleep_for(3ms);
    BOOST_TEST(!work.is_set());
    at.set(here.now() + 1ms);
    at.set(no_deadline);
    co_await sleep_for(3ms);
    BOOST_TEST(!work.is_set());
    // A timer that is destroyed before its time does not set its event.
    at.set(here.now() + 1ms);
}

} // namespace

ON_EACH_DRIVER(a_timer_sets_its_event_at_its_time) {
    loop l(options_on(driver));
    l.run(rings_at_its_time());
}

ON_EACH_DRIVER(a_timer_can_be_rescheduled_and_cancelled) {
    loop l(options_on(driver));
    l.run(is_moved_and_taken_back());
}

BOOST_AUTO_TEST_SUITE_END()
