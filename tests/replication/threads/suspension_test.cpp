// Real loops and views across a suspension of the machine, which is imitated by moving the clocks as Linux does.
#include <phoenix/net/offload.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>

#include "../../net/on_each_driver.hpp"
#include "lab.hpp"

#include <atomic>
#include <chrono>
#include <ctime>
#include <string>
#include <thread>

#include <dlfcn.h>

namespace {

constinit std::atomic<std::time_t> slept_seconds = 0;

} // namespace

/// Replaces the function of the C library in this program.
extern "C" int clock_gettime(clockid_t clock, timespec* now) noexcept {
    static const auto original =
        reinterpret_cast<int (*)(clockid_t, timespec*)>(::dlsym(RTLD_NEXT, "clock_gettime"));
    const int status = original(clock, now);
    if (status == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME)) {
        now->tv_sec += slept_seconds.load(std::memory_order_relaxed);
    }
    return status;
}

namespace phoenix::replication::testing {

namespace {

/// Gives the other tests the real clocks again.
struct sleepy_machine {
    ~sleepy_machine() { slept_seconds = 0; }

    static void suspend(std::chrono::seconds time) { slept_seconds += time.count(); }
};

/// Returns once the loop has waited for its other timers, and has been woken by another thread after a suspension.
net::task<> sleep_through(std::chrono::seconds suspension) {
    co_await net::offload([suspension] {
        std::this_thread::sleep_for(20ms);
        sleepy_machine::suspend(suspension);
    });
    // This deadline is later than that of the kernel's timer, which has stood still.
    co_await net::sleep_for(1ms);
}

net::task<> sleep_long() {
    co_await net::sleep_for(20s);
}

} // namespace

BOOST_FIXTURE_TEST_SUITE(suspension, sleepy_machine)

ON_EACH_DRIVER(a_suspension_ends_a_sleep_and_delays_no_later_one) {
    net::loop loop(net::testing::options_on(driver));
    const auto began = std::chrono::steady_clock::now();
    loop.run(net::when_all(sleep_long(), sleep_through(1h)));
    BOOST_TEST((std::chrono::steady_clock::now() - began) / 1s < 15);
}

BOOST_AUTO_TEST_CASE(a_session_expires_during_a_suspension_even_in_the_view_of_a_busy_node) {
    node_thread thread(options_of(1), quiet());
    thread.wait_until_caught_up();
    const auto sessions = thread.view_of_prefix<value<std::string>>("session:");
    const auto log_in = [&thread](const std::string& key, std::chrono::seconds lifetime) {
        const auto set = [](auto token) {
            token.set("token");
        };
        thread.update<value<std::string>>(key, set, expiry::after(lifetime)).throw_if_failed();
    };
    log_in("session:ann", 30min);
    log_in("session:bob", 9h);
    thread.flush().throw_if_failed();
    BOOST_TEST(sessions->contains("session:ann"));
    {
        const blockade busy(thread);
        suspend(8h);
        BOOST_TEST(!sessions->contains("session:ann"));
        BOOST_TEST(sessions->contains("session:bob"));
    }
    thread.flush().throw_if_failed();
    const node_status status = thread.call([](node& self) { return self.status(); }).get();
    BOOST_TEST(status.clock_offset / 1min == 0);
    BOOST_TEST(!sessions->contains("session:ann"));
    BOOST_TEST(sessions->contains("session:bob"));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
