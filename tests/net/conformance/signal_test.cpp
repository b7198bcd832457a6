#include <phoenix/net/deadline.hpp>
#include <phoenix/net/signals.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/net/when_any.hpp>
#include <phoenix/net/with_scope.hpp>

#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <csignal>
#include <string>
#include <vector>

#include <unistd.h>

namespace phoenix::net::conformance {

namespace {

using namespace std::chrono_literals;

const std::vector<int> ours{SIGUSR1, SIGUSR2};

void send_signal(int signal) {
    BOOST_TEST(::kill(::getpid(), signal) == 0);
}

task<> send_later(int signal) {
    co_await turns(3);
    send_signal(signal);
}

task<> wait_for_signals() {
    const auto both = co_await when_all(until_signal(ours), until_signal(ours), send_later(SIGUSR2));
    BOOST_TEST(std::get<0>(both) == SIGUSR2);
    BOOST_TEST(std::get<1>(both) == SIGUSR2);
    // A signal that arrives while no task waits is kept for the next until_signal(). Two equal signals count as one.
    send_signal(SIGUSR1);
    send_signal(SIGUSR1);
    const int kept = co_await until_signal(ours);
    BOOST_TEST(kept == SIGUSR1);
    const auto wait = []() -> task<> {
        co_await with_deadline(until_signal(ours), 3ms);
    };
    const std::error_code code = co_await code_of(wait());
    check_code(code, errc::timed_out);
}

task<> signal_and_yield(int turns_before) {
    co_await turns(turns_before);
    send_signal(SIGUSR1);
    co_await yield();
}

/// The signal may arrive while the wait for it is being cancelled.
task<> race_with_signals() {
    // The first round sends the signal only after until_signal() has installed a handler.
    for (int i = 1; i <= 50; ++i) {
        const auto first = co_await when_any(signal_and_yield(i % 3), until_signal(ours));
        if (first.index() == 0) {
            const int kept = co_await with_deadline(until_signal(ours), 10s);
            BOOST_TEST(kept == SIGUSR1);
        }
    }
}

task<> count_arrival(int* arrivals) {
    co_await until_signal(ours);
    ++*arrivals;
}

task<> signal_a_crowd(scope& children) {
    int arrivals = 0;
    for (int waiters = 0; waiters < 260; ++waiters) {
        children.spawn(count_arrival(&arrivals));
    }
    co_await send_later(SIGUSR1);
    co_await children.join();
    BOOST_TEST(arrivals == 260);
}

task<> wait_for_kill() {
    co_await until_signal(std::vector<int>(1, SIGKILL));
}

task<> wait_for_what_cannot_be_handled() {
    const std::error_code code = co_await code_of(wait_for_kill());
    check_code(code, std::errc::invalid_argument);
}

} // namespace

CONFORMANCE_CASE(signals_reach_all_waiters, needs_kernel) {
    const auto world = row.open(loop_options());
    world->run(wait_for_signals());
    world->run(wait_for_what_cannot_be_handled());
}

CONFORMANCE_CASE(any_number_of_tasks_can_wait_for_a_signal, needs_kernel) {
    row.open(loop_options())->run(with_scope(signal_a_crowd));
}

CONFORMANCE_CASE(a_signal_that_arrives_during_a_cancellation_is_not_lost, needs_kernel) {
    row.open(loop_options())->run(race_with_signals());
}

} // namespace phoenix::net::conformance
