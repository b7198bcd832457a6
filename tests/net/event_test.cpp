#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/task.hpp>

#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <system_error>
#include <vector>

BOOST_AUTO_TEST_SUITE(event_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;

using numbers = std::vector<int>;

task<> wait_for(event& gate) {
    co_await gate.wait();
}

task<> note(event& gate, int name, numbers& seen) {
    const std::error_code code = co_await error_of(wait_for(gate));
    seen.push_back(code ? -name : name);
}

task<> waking() {
    loop& here = co_await this_loop();
    event gate;
    BOOST_TEST(!gate.is_set());
    numbers seen;
    scope children(here);
    for (int i = 1; i <= 5; ++i) {
        children.spawn(note(gate, i, seen));
    }
    co_await yield();
    BOOST_TEST(seen.empty());
    gate.set();
    gate.set();
    BOOST_TEST(gate.is_set());
    // Waiters resume from the ready queue, not from inside set().
    BOOST_TEST(seen.empty());
    co_await children.join();
    BOOST_TEST(seen == numbers({1, 2, 3, 4, 5}), boost::test_tools::per_element());
    co_await gate.wait();
}

task<> resetting() {
    loop& here = co_await this_loop();
    event gate;
    numbers seen;
    scope children(here);
    children.spawn(note(gate, 1, seen));
    co_await yield();
    gate.set();
    gate.reset();
    BOOST_TEST(!gate.is_set());
    // set() woke only the tasks that were already waiting. Tasks that wait from now on need another set().
    children.spawn(note(gate, 2, seen));
    co_await yield();
    co_await yield();
    BOOST_TEST(seen == numbers({1}), boost::test_tools::per_element());
    gate.set();
    co_await children.join();
    BOOST_TEST(seen == numbers({1, 2}), boost::test_tools::per_element());
}

task<> cancelling() {
    loop& here = co_await this_loop();
    event gate;
    numbers seen;
    scope first(here);
    scope second(here);
    scope third(here);
    first.spawn(note(gate, 1, seen));
    second.spawn(note(gate, 2, seen));
    third.spawn(note(gate, 3, seen));
    co_await yield();
    // This removes waiters from the middle, the front and the back of the list.
    co_await second.close();
    co_await first.close();
    co_await third.close();
    BOOST_TEST(seen == numbers({-2, -1, -3}), boost::test_tools::per_element());
    gate.set();
}

task<> woken_and_cancelled() {
    loop& here = co_await this_loop();
    event gate;
    numbers seen;
    scope children(here);
    children.spawn(note(gate, 1, seen));
    co_await yield();
    gate.set();
    children.cancel();
    co_await children.join();
    BOOST_TEST(seen == numbers({1}), boost::test_tools::per_element());
    // In a cancelled scope, a wait is cancelled even if the event is already set.
    children.spawn(note(gate, 2, seen));
    co_await children.join();
    BOOST_TEST(seen == numbers({1, -2}), boost::test_tools::per_element());
}

task<> pass_many(event& open, int count) {
    for (int i = 0; i < count; ++i) {
        co_await open.wait();
    }
}

task<> count_turns(int& turns, const bool& over) {
    while (!over) {
        co_await yield();
        ++turns;
    }
}

task<> sharing_the_turn() {
    loop& here = co_await this_loop();
    event open;
    open.set();
    int turns = 0;
    bool over = false;
    scope children(here);
    children.spawn(count_turns(turns, over));
    co_await yield();
    const auto budget = static_cast<int>(here.options().inline_budget);
    co_await pass_many(open, 10 * budget);
    over = true;
    co_await children.join();
    // A wait completes immediately if the event is set, but other tasks get to run after every `budget` such waits.
    BOOST_TEST(turns >= 9);
}

task<> overtaking() {
    loop& here = co_await this_loop();
    event usual;
    event urgent;
    numbers seen;
    scope children(here);
    children.spawn(note(usual, 1, seen));
    children.spawn(note(urgent, 2, seen));
    children.spawn(note(urgent, 3, seen));
    co_await yield();
    usual.set();
    urgent.set_urgently();
    BOOST_TEST(seen.empty());
    co_await children.join();
    BOOST_TEST(seen == numbers({2, 3, 1}), boost::test_tools::per_element());
}

} // namespace

ON_EACH_DRIVER(setting_an_event_wakes_all_waiters_in_first_in_first_out_order) {
    loop l(options_on(driver));
    l.run(waking());
}

ON_EACH_DRIVER(after_a_reset_new_waiters_wait) {
    loop l(options_on(driver));
    l.run(resetting());
}

ON_EACH_DRIVER(cancelled_waiters_are_removed_from_the_event) {
    loop l(options_on(driver));
    l.run(cancelling());
}

ON_EACH_DRIVER(a_wait_that_is_cancelled_after_it_was_woken_completes_normally) {
    loop l(options_on(driver));
    l.run(woken_and_cancelled());
}

ON_EACH_DRIVER(waits_on_a_set_event_let_other_tasks_run) {
    loop l(options_on(driver));
    l.run(sharing_the_turn());
}

ON_EACH_DRIVER(urgent_waiters_overtake_coroutines_that_are_ready) {
    loop l(options_on(driver));
    l.run(overtaking());
}

BOOST_AUTO_TEST_SUITE_END()
