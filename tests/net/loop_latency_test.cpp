// Tests the options that lower a loop's latency: busy polling, and pinning to a CPU.
#include <phoenix/net/connect.hpp>
#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <filesystem>
#include <set>
#include <string>
#include <thread>

#include <sched.h>
#include <sys/resource.h>

BOOST_AUTO_TEST_SUITE(loop_latency_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

[[nodiscard]] loop_options polling_for(nanoseconds time, driver_kind driver) {
    loop_options options = options_on(driver);
    options.busy_poll = time;
    return options;
}

/// Returns how often the calling thread has gone to sleep.
[[nodiscard]] long sleeps() {
    rusage used{};
    ::getrusage(RUSAGE_THREAD, &used);
    return used.ru_nvcsw;
}

task<long> sleeps_during_timers(int timers) {
    const long before = sleeps();
    for (; timers > 0; --timers) {
        co_await sleep_for(2ms);
    }
    co_return sleeps() - before;
}

task<std::size_t> send_to_self() {
    loop& here = co_await this_loop();
    listener door(here, endpoint::loopback_v4(0));
    stream near = co_await connect(door.local_endpoint());
    stream far = co_await door.accept();
    co_await near.write("tea");
    const auto arrived = co_await far.read_some();
    co_return arrived.size();
}

task<> wait_for(event* set) {
    co_await set->wait();
}

task<std::string> cpus_of_task() {
    co_return cpu_set::of_this_thread().to_string();
}

[[nodiscard]] std::set<pid_t> all_threads() {
    std::set<pid_t> found;
    for (const auto& each : std::filesystem::directory_iterator("/proc/self/task")) {
        found.insert(std::stoi(each.path().filename()));
    }
    return found;
}

[[nodiscard]] int cpu_count_of(pid_t thread) {
    cpu_set_t cpus{};
    ::sched_getaffinity(thread, sizeof cpus, &cpus);
    return CPU_COUNT(&cpus);
}

task<> look_up_a_name() {
    const auto found = co_await resolve("localhost", 80);
    BOOST_TEST(!found.empty());
}

} // namespace

ON_EACH_DRIVER(a_polling_loop_sleeps_only_after_its_polling_time) {
    BOOST_TEST(loop(polling_for(1h, driver)).run(sleeps_during_timers(20)) < 5);
    BOOST_TEST(loop(polling_for(10us, driver)).run(sleeps_during_timers(20)) >= 5);
}

ON_EACH_DRIVER(a_polling_loop_notices_sockets_posted_calls_and_a_stop) {
    loop l(polling_for(1h, driver));
    BOOST_TEST(l.run(send_to_self()) == 3U);
    event posted;
    const std::jthread poster([&] { l.post([&] { posted.set(); }); });
    l.run(wait_for(&posted));
    event never;
    const std::jthread stopper([&] { l.stop(); });
    l.run(wait_for(&never));
}

ON_EACH_DRIVER(a_loop_is_pinned_only_while_it_runs) {
    const std::string before = cpu_set::of_this_thread().to_string();
    loop_options options = options_on(driver);
    options.cpu = static_cast<unsigned>(::sched_getcpu());
    BOOST_TEST(loop(options).run(cpus_of_task()) == std::to_string(*options.cpu));
    BOOST_TEST(cpu_set::of_this_thread().to_string() == before);
}

ON_EACH_DRIVER(the_threads_of_a_pinned_loop_are_not_pinned) {
    const std::set<pid_t> before = all_threads();
    loop_options options = options_on(driver);
    options.cpu = static_cast<unsigned>(::sched_getcpu());
    loop l(options);
    l.run(look_up_a_name());
    std::set<pid_t> started = all_threads();
    std::erase_if(started, [&](pid_t each) { return before.contains(each); });
    BOOST_TEST_REQUIRE(!started.empty());
    for (const pid_t each : started) {
        BOOST_TEST(cpu_count_of(each) == cpu_count_of(0));
    }
}

ON_EACH_DRIVER(a_cpu_that_the_machine_lacks_is_refused) {
    loop_options options = options_on(driver);
    options.cpu = cpu_set::cpu_max;
    loop l(options);
    const std::string expected =
        "loop_options.cpu is 1023, expected a CPU that this process may use, such as one of " +
        cpu_set::of_this_thread().to_string();
    BOOST_CHECK_EXCEPTION(l.run(cpus_of_task()), std::system_error, [&](const std::system_error& e) {
        return std::string(e.what()).starts_with(expected);
    });
}

BOOST_AUTO_TEST_SUITE_END()
