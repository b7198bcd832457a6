#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include "on_each_driver.hpp"

#include <boost/test/unit_test.hpp>

#include <coroutine>
#include <cstddef>
#include <functional>
#include <stdexcept>
#include <thread>
#include <utility>
#include <vector>

BOOST_AUTO_TEST_SUITE(foreign_awaiter_test)

using namespace phoenix::net;
using testing::options_on;

namespace {

/// Gets the handle of a suspended coroutine. Returns false if the coroutine is to continue at once.
using scheduler = std::function<bool(std::coroutine_handle<>)>;

/// An awaiter that knows nothing of Phoenix.
class foreign_work {
public:
    explicit foreign_work(const scheduler& schedule) noexcept : schedule_(schedule) {}

    foreign_work(foreign_work&&) = delete;

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    [[nodiscard]] bool await_suspend(std::coroutine_handle<> handle) const { return schedule_(handle); }

    [[nodiscard]] std::thread::id await_resume() const noexcept { return std::this_thread::get_id(); }

protected:
    const scheduler& schedule_;
};

struct generic_work : foreign_work {
    using foreign_work::foreign_work;

    template <class Promise>
    void await_suspend(std::coroutine_handle<Promise> handle) const {
        schedule_(handle);
    }
};

struct with_member_operator {
    explicit with_member_operator(const scheduler& given) noexcept : schedule(given) {}

    foreign_work operator co_await() const noexcept { return foreign_work(schedule); }

    const scheduler& schedule;
};

struct with_free_operator {
    explicit with_free_operator(const scheduler& given) noexcept : schedule(given) {}

    friend foreign_work operator co_await(const with_free_operator& work) noexcept {
        return foreign_work(work.schedule);
    }

    const scheduler& schedule;
};

template <class Work = foreign_work>
task<std::thread::id> thread_after(scheduler schedule) {
    co_return co_await Work(schedule);
}

scheduler on_new_threads(std::vector<std::jthread>& threads) {
    return [&threads](std::coroutine_handle<> handle) {
        threads.emplace_back(handle);
        return true;
    };
}

task<> append_after(scheduler schedule, std::vector<std::size_t>& order, std::size_t number) {
    co_await thread_after(schedule);
    order.push_back(number);
}

task<> one_turn() {
    co_await yield();
}

} // namespace

ON_EACH_DRIVER(a_task_continues_on_its_loop_after_any_kind_of_foreign_awaitable) {
    std::vector<std::jthread> threads;
    loop l(options_on(driver));
    const std::thread::id here = std::this_thread::get_id();
    BOOST_TEST(l.run(thread_after<foreign_work>(on_new_threads(threads))) == here);
    BOOST_TEST(l.run(thread_after<generic_work>(on_new_threads(threads))) == here);
    BOOST_TEST(l.run(thread_after<with_member_operator>(on_new_threads(threads))) == here);
    BOOST_TEST(l.run(thread_after<with_free_operator>(on_new_threads(threads))) == here);
}

ON_EACH_DRIVER(a_loop_may_be_destroyed_while_the_thread_that_resumed_its_task_still_runs) {
    for (int round = 0; round < 50; ++round) {
        std::vector<std::jthread> threads;
        loop l(options_on(driver));
        BOOST_TEST(l.run(thread_after(on_new_threads(threads))) == std::this_thread::get_id());
    }
}

ON_EACH_DRIVER(resuming_tasks_of_a_loop_that_does_not_run_never_waits_and_keeps_their_order) {
    loop_options options = options_on(driver);
    options.post_capacity = 2;
    std::vector<std::coroutine_handle<>> handles;
    std::vector<std::size_t> order;
    loop l(options);
    const scheduler keep = [&](std::coroutine_handle<> handle) {
        handles.push_back(handle);
        return true;
    };
    const std::vector<std::size_t> expected{0, 1, 2, 3, 4};
    for (const std::size_t number : expected) {
        l.spawn(append_after(keep, order, number));
    }
    l.run(one_turn());
    for (const std::coroutine_handle<> handle : handles) {
        handle.resume();
    }
    BOOST_TEST(order.empty());
    l.run(one_turn());
    BOOST_TEST(order == expected);
}

ON_EACH_DRIVER(a_foreign_awaiter_may_decline_resume_at_once_throw_or_drop_the_handle) {
    loop l(options_on(driver));
    BOOST_CHECK_NO_THROW(l.run(thread_after([](auto) { return false; })));
    BOOST_CHECK_NO_THROW(l.run(thread_after([](auto handle) {
        handle.resume();
        return true;
    })));
    BOOST_CHECK_THROW(l.run(thread_after([](auto) -> bool { throw std::length_error("full"); })),
                      std::length_error);
    const scheduler drop = [](auto handle) {
        handle.destroy();
        return true;
    };
    BOOST_TEST((l.run(testing::error_of(thread_after(drop))) == errc::canceled));
}

BOOST_AUTO_TEST_SUITE_END()
