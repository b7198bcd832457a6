#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/task.hpp>

#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <stdexcept>
#include <string>
#include <vector>

BOOST_AUTO_TEST_SUITE(shielded_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

using trace = std::vector<std::string>;

/// Works until it is asked to stop, and then needs some more time.
task<int> serve(event& stopping, trace& seen) {
    seen.emplace_back("serves");
    co_await stopping.wait();
    co_await sleep_for(1ms);
    seen.emplace_back("has finished its work");
    co_return 7;
}

task<> wait_for_ever() {
    event never;
    co_await never.wait();
}

task<> serve_shielded(trace& seen) {
    event stopping;
    const int result = co_await shielded(serve(stopping, seen), stopping);
    BOOST_TEST(result == 7);
    // Only serve() was shielded from cancellation, so the next wait of this coroutine is cancelled.
    const std::error_code later = co_await error_of(wait_for_ever());
    BOOST_TEST(later == errc::canceled);
}

task<> stop_while_it_serves() {
    loop& here = co_await this_loop();
    trace seen;
    scope children(here);
    children.spawn(serve_shielded(seen));
    co_await yield();
    children.cancel();
    co_await children.drain();
    BOOST_TEST(seen == trace({"serves", "has finished its work"}), boost::test_tools::per_element());
}

task<> stop_before_it_starts() {
    loop& here = co_await this_loop();
    trace seen;
    scope children(here);
    children.cancel();
    children.spawn(serve_shielded(seen));
    co_await children.drain();
    BOOST_TEST(seen == trace({"serves", "has finished its work"}), boost::test_tools::per_element());
}

task<> fail() {
    co_await yield();
    throw std::runtime_error("a failure of its own");
}

task<> failing() {
    event stopping;
    std::string what;
    try {
        co_await shielded(fail(), stopping);
    } catch (const std::runtime_error& e) {
        what = e.what();
    }
    BOOST_TEST(what == "a failure of its own");
    BOOST_TEST(!stopping.is_set());
}

} // namespace

BOOST_AUTO_TEST_CASE(a_shielded_task_finishes_its_work_after_a_stop) {
    loop().run(stop_while_it_serves());
}

BOOST_AUTO_TEST_CASE(a_task_that_is_shielded_after_a_stop_still_finishes_its_work) {
    loop().run(stop_before_it_starts());
}

BOOST_AUTO_TEST_CASE(the_exception_of_a_shielded_task_is_rethrown) {
    loop().run(failing());
}

BOOST_AUTO_TEST_SUITE_END()
