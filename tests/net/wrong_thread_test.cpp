// Other threads may use a running loop only through thread-safe functions, such as post(). Most other calls abort.
#include <phoenix/net/asio/asio_driver.hpp>
#include <phoenix/net/channel.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/sleep.hpp>

#include "death.hpp"
#include "on_each_driver.hpp"
#include "stream_pair.hpp"

#include <asio/io_context.hpp>
#include <boost/test/unit_test.hpp>

#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <thread>
#include <utility>

BOOST_AUTO_TEST_SUITE(wrong_thread_test)

namespace {

using namespace phoenix::net;
using namespace phoenix::net::testing;
using namespace std::chrono_literals;

/// A loop, and one instance of each type of object that a loop can own.
struct belongings {
    explicit belongings(loop& here)
        : here(here), alarm(here, flag), ends(here), door(here, endpoint::loopback_v4(0)), children(here) {}

    loop& here;
    event flag;
    event_timer alarm;
    channel<int> values{2};
    semaphore slots{1};
    stream_pair ends;
    listener door;
    std::optional<file> opened;
    scope children;
};

task<> receive_all(channel<int>& from) {
    for (;;) {
        const auto value = co_await from.receive();
        if (!value) {
            co_return;
        }
    }
}

task<> wait(event& which) {
    co_await which.wait();
}

task<> take(semaphore& which) {
    const auto permit = co_await which.acquire();
}

task<> keep(std::promise<void>& promise) {
    promise.set_value();
    co_return;
}

task<> nothing() {
    co_return;
}

using use = void (*)(belongings&);

task<> use_elsewhere(use what) {
    loop& here = co_await this_loop();
    belongings all(here);
    file opened = co_await file::open("/dev/null");
    all.opened.emplace(std::move(opened));
    auto taken = co_await all.slots.acquire();
    std::optional<semaphore::permit> permit(std::move(taken));
    all.children.spawn(receive_all(all.values));
    all.children.spawn(wait(all.flag));
    all.children.spawn(take(all.slots));
    co_await yield();
    permit.reset();
    // An event or a semaphore belongs to the loop of its last waiter, even after that waiter has finished.
    all.flag.set();
    co_await yield();
    co_await yield();
    std::thread other(what, std::ref(all));
    other.join();
    co_await all.children.close();
}

void expect_refusal(const std::string& words) {
    BOOST_TEST(words.contains("on another thread than its own"), words);
}

} // namespace

ON_EACH_DRIVER(using_objects_of_a_running_loop_on_another_thread_aborts) {
    const std::pair<const char*, use> uses[] = {
        {"event set", [](belongings& all) { all.flag.set(); }},
        {"event reset", [](belongings& all) { all.flag.reset(); }},
        {"timer", [](belongings& all) { all.alarm.set(all.here.now() + 1s); }},
        {"try_send", [](belongings& all) { static_cast<void>(all.values.try_send(1)); }},
        {"try_receive", [](belongings& all) { static_cast<void>(all.values.try_receive()); }},
        {"channel close", [](belongings& all) { all.values.close(); }},
        {"try_acquire", [](belongings& all) { static_cast<void>(all.slots.try_acquire()); }},
        {"stream reset", [](belongings& all) { all.ends.left.reset(); }},
        {"write", [](belongings& all) { static_cast<void>(all.ends.left.write("x").await_ready()); }},
        {"listener close", [](belongings& all) { all.door.close(); }},
        {"file close", [](belongings& all) { all.opened->close(); }},
        {"loop spawn", [](belongings& all) { all.here.spawn(nothing()); }},
        {"scope spawn", [](belongings& all) { all.children.spawn(nothing()); }},
        {"scope cancel", [](belongings& all) { all.children.cancel(); }},
    };
    for (const auto& [name, what] : uses) {
        BOOST_TEST_CONTEXT(name) {
            expect_refusal(last_words([driver, call = what] {
                loop here(options_on(driver));
                here.run(use_elsewhere(call));
            }));
        }
    }
}

BOOST_AUTO_TEST_CASE(a_loop_on_an_asio_context_belongs_to_the_thread_that_runs_the_context) {
    expect_refusal(last_words([] {
        asio::io_context host;
        loop here(make_asio_driver(host));
        event flag;
        here.spawn(wait(flag));
        std::promise<void> waits;
        here.spawn(keep(waits));
        std::thread runner([&] { host.run(); });
        waits.get_future().wait();
        flag.set();
    }));
}

ON_EACH_DRIVER(objects_of_an_idle_loop_may_be_used_on_any_thread) {
    event flag;
    channel<int> values(1);
    {
        loop here(options_on(driver));
        std::thread([&] { here.run(nothing()); }).join();
        here.spawn(wait(flag));
        here.spawn(receive_all(values));
        flag.set();
        BOOST_TEST(values.try_send(1));
        values.close();
    }
    // The loop has been destroyed, so the event no longer belongs to any loop.
    flag.reset();
    BOOST_TEST(!flag.is_set());
}

BOOST_AUTO_TEST_SUITE_END()
