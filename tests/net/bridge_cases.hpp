// The tests of the bridge, for standalone Asio and for Boost.Asio. The including source provides the namespace `asio`,
// and defines BRIDGE_SUITE.
#pragma once

#include <phoenix/net/connect.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/listener.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/sleep.hpp>

#include <boost/test/unit_test.hpp>

#include <chrono>
#include <exception>
#include <functional>
#include <future>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include <unistd.h>

using namespace std::chrono_literals;
namespace net = phoenix::net;

BOOST_AUTO_TEST_SUITE(BRIDGE_SUITE)

namespace {

net::task<int> answer() {
    co_await net::sleep_for(1ms);
    co_return 42;
}

net::task<> fail() {
    co_await net::yield();
    throw std::runtime_error("as expected");
}

net::task<> sleep(std::chrono::milliseconds duration) {
    co_await net::sleep_for(duration);
}

net::task<> wait_for_ever() {
    net::event never;
    co_await never.wait();
}

net::task<std::unique_ptr<int>> give_ownership() {
    co_return std::make_unique<int>(7);
}

bool is_canceled(const std::exception_ptr& error) {
    return net::loop::is_cancellation(error);
}

struct host {
    asio::io_context context;
    net::loop guest{net::make_asio_driver(context)};
};

} // namespace

BOOST_AUTO_TEST_CASE(a_callback_receives_the_result_of_a_task) {
    host here;
    int seen = 0;
    net::co_spawn(here.guest, answer(), [&](std::exception_ptr error, int value) {
        BOOST_TEST(!error);
        seen = value;
    });
    here.context.run();
    BOOST_TEST(seen == 42);
}

BOOST_AUTO_TEST_CASE(a_callback_receives_the_exception_of_a_task) {
    host here;
    std::exception_ptr seen;
    net::co_spawn(here.guest, fail(), [&](std::exception_ptr error) { seen = error; });
    here.context.run();
    BOOST_CHECK_THROW(std::rethrow_exception(seen), std::runtime_error);
}

BOOST_AUTO_TEST_CASE(a_future_receives_a_move_only_result) {
    host here;
    std::future<std::unique_ptr<int>> result = net::co_spawn(here.guest, give_ownership(), asio::use_future);
    here.context.run();
    BOOST_TEST(*result.get() == 7);
}

BOOST_AUTO_TEST_CASE(an_asio_coroutine_awaits_a_task) {
    host here;
    int seen = 0;
    const auto run = [](net::loop& guest, int& out) -> asio::awaitable<void> {
        const int value = co_await net::co_spawn(guest, answer(), asio::use_awaitable);
        out = value;
    };
    asio::co_spawn(here.context, run(here.guest, seen), asio::detached);
    here.context.run();
    BOOST_TEST(seen == 42);
}

BOOST_AUTO_TEST_CASE(a_cancellation_slot_stops_the_task) {
    host here;
    asio::cancellation_signal signal;
    std::exception_ptr seen;
    net::co_spawn(
        here.guest, wait_for_ever(),
        asio::bind_cancellation_slot(signal.slot(), [&](std::exception_ptr error) { seen = error; }));
    asio::steady_timer timer(here.context, 2ms);
    timer.async_wait([&](std::error_code) { signal.emit(asio::cancellation_type::terminal); });
    here.context.run();
    BOOST_TEST(is_canceled(seen));
}

BOOST_AUTO_TEST_CASE(a_cancellation_before_the_task_has_started_is_not_lost) {
    host here;
    asio::cancellation_signal signal;
    std::exception_ptr seen;
    net::co_spawn(
        here.guest, wait_for_ever(),
        asio::bind_cancellation_slot(signal.slot(), [&](std::exception_ptr error) { seen = error; }));
    signal.emit(asio::cancellation_type::terminal);
    here.context.run();
    BOOST_TEST(is_canceled(seen));
}

BOOST_AUTO_TEST_CASE(an_asio_handler_can_post_more_calls_than_the_queue_of_the_loop_holds) {
    host here;
    int seen = 0;
    asio::post(here.context, [&] {
        for (int i = 0; i < 5'000; ++i) {
            here.guest.post([&] { ++seen; });
        }
    });
    here.context.run();
    BOOST_TEST(seen == 5'000);
}

BOOST_AUTO_TEST_CASE(a_stop_of_the_loop_is_reported_to_the_handler) {
    host here;
    std::exception_ptr seen;
    net::co_spawn(here.guest, wait_for_ever(), [&](std::exception_ptr error) { seen = error; });
    asio::steady_timer timer(here.context, 2ms);
    timer.async_wait([&](std::error_code) { here.guest.stop(); });
    here.context.run();
    BOOST_TEST(is_canceled(seen));
}

BOOST_AUTO_TEST_CASE(the_context_runs_until_spawned_tasks_have_ended) {
    host here;
    bool ended = false;
    const auto work = [](bool& out) -> net::task<> {
        for (int i = 0; i < 3; ++i) {
            co_await net::sleep_for(1ms);
        }
        out = true;
    };
    here.guest.spawn(work(ended));
    here.context.run();
    BOOST_TEST(ended);
}

BOOST_AUTO_TEST_CASE(a_cancelled_sleep_does_not_block_the_context_even_if_an_earlier_timer_has_just_expired) {
    host here;
    net::scope first(here.guest);
    net::scope second(here.guest);
    const auto work_off = [&] {
        for (int turn = 0; turn < 5; ++turn) {
            here.guest.poll();
        }
    };
    first.spawn(sleep(1ms));
    work_off();
    asio::post(here.context, [&] {
        std::this_thread::sleep_for(5ms);
        // The timer has expired by now, but Asio runs the timer's handler only after the handler posted here.
        asio::post(here.context, [&] {
            first.cancel();
            work_off();
            second.spawn(sleep(1min));
            work_off();
            second.cancel();
        });
    });
    const auto began = std::chrono::steady_clock::now();
    here.context.run();
    BOOST_TEST((std::chrono::steady_clock::now() - began < 30s));
}

BOOST_AUTO_TEST_CASE(destroying_a_loop_cancels_its_tasks_even_if_the_context_never_ran) {
    asio::io_context context;
    bool was_canceled = false;
    {
        net::loop guest(net::make_asio_driver(context));
        net::co_spawn(guest, wait_for_ever(),
                      [&](std::exception_ptr error) { was_canceled = is_canceled(error); });
    }
    context.restart();
    context.run();
    BOOST_TEST(was_canceled);
}

BOOST_AUTO_TEST_CASE(posts_from_another_thread_reach_a_loop_in_an_asio_context) {
    host here;
    const auto guard = asio::make_work_guard(here.context);
    int seen = 0;
    std::thread other([&] {
        for (int i = 0; i < 10'000; ++i) {
            here.guest.post([&] { ++seen; });
        }
        here.guest.post([&] { here.context.stop(); });
    });
    here.context.run();
    other.join();
    BOOST_TEST(seen == 10'000);
}

namespace {

net::task<> wait_with_a_timer(asio::io_context& context, bool& fired) {
    asio::steady_timer timer(context, 1ms);
    co_await timer.async_wait(net::use_task);
    fired = true;
}

net::task<> bound_a_timer(asio::io_context& context) {
    asio::steady_timer timer(context, 1h);
    co_await timer.async_wait(net::use_task);
}

net::task<std::error_code> time_out(asio::io_context& context) {
    try {
        co_await net::with_deadline(bound_a_timer(context), 2ms);
    } catch (const std::system_error& e) {
        co_return e.code();
    }
    co_return std::error_code();
}

net::task<std::string> talk_over_asio(asio::io_context& context, asio::ip::tcp::endpoint where) {
    asio::ip::tcp::socket socket(context);
    co_await socket.async_connect(where, net::use_task);
    std::string text = "over a bridge";
    const std::size_t sent = co_await socket.async_write_some(asio::buffer(text), net::use_task);
    std::string back(sent, '\0');
    const std::size_t received = co_await socket.async_read_some(asio::buffer(back), net::use_task);
    back.resize(received);
    co_return back;
}

net::task<> echo_once(net::listener& door) {
    net::stream peer = co_await door.accept();
    const auto data = co_await peer.read_some();
    co_await peer.write(data);
    co_await peer.flush();
}

} // namespace

BOOST_AUTO_TEST_CASE(a_task_awaits_an_asio_timer) {
    host here;
    bool fired = false;
    here.guest.spawn(wait_with_a_timer(here.context, fired));
    here.context.run();
    BOOST_TEST(fired);
}

BOOST_AUTO_TEST_CASE(a_deadline_cancels_an_asio_operation) {
    host here;
    std::error_code seen;
    net::co_spawn(here.guest, time_out(here.context),
                  [&](std::exception_ptr, std::error_code code) { seen = code; });
    here.context.run();
    BOOST_TEST((seen == net::errc::timed_out));
}

BOOST_AUTO_TEST_CASE(a_task_talks_over_an_asio_socket_to_a_phoenix_listener) {
    host here;
    net::listener door(here.guest, net::endpoint::loopback_v4(0));
    here.guest.spawn(echo_once(door));
    std::string seen;
    const asio::ip::tcp::endpoint where(asio::ip::address_v4::loopback(), door.local_endpoint().port());
    net::co_spawn(here.guest, talk_over_asio(here.context, where),
                  [&](std::exception_ptr error, std::string text) {
                      BOOST_TEST(!error);
                      seen = std::move(text);
                  });
    here.context.run();
    BOOST_TEST(seen == "over a bridge");
}

BOOST_AUTO_TEST_CASE(a_loop_in_an_asio_context_can_also_be_run_directly) {
    asio::io_context context;
    net::loop guest(net::make_asio_driver(context));
    BOOST_TEST(guest.run(answer()) == 42);
    int again = 0;
    net::co_spawn(guest, answer(), [&](std::exception_ptr, int value) { again = value; });
    context.restart();
    context.run();
    BOOST_TEST(again == 42);
}

BOOST_AUTO_TEST_CASE(the_function_asio_context_refuses_a_loop_with_another_driver) {
    host here;
    BOOST_TEST(&net::asio_context(here.guest) == &here.context);
    for (const net::driver_kind driver : {net::driver_kind::automatic, net::driver_kind::asio}) {
        net::loop_options options;
        options.driver = driver;
        net::loop other(options);
        BOOST_CHECK_THROW(static_cast<void>(net::asio_context(other)), std::system_error);
    }
}

BOOST_AUTO_TEST_CASE(cancelling_a_name_lookup_does_not_wait_for_its_result) {
    host here;
    asio::cancellation_signal signal;
    bool was_canceled = false;
    net::co_spawn(here.guest, net::resolve("localhost", 80),
                  asio::bind_cancellation_slot(signal.slot(),
                                               [&](std::exception_ptr error, std::vector<net::endpoint>) {
                                                   was_canceled = is_canceled(error);
                                               }));
    // This handler runs right after the lookup has started, before the lookup's result can arrive.
    asio::post(here.context, [&] { signal.emit(asio::cancellation_type::terminal); });
    here.context.poll();
    BOOST_TEST(was_canceled);
    here.context.run();
}

namespace {

/// An operation that destroys its handler without calling it: immediately if `at_once`, otherwise later in `context`.
template <class Token>
auto async_drop(asio::io_context& context, bool at_once, Token&& token) {
    return asio::async_initiate<Token, void(std::error_code)>(
        [&context, at_once](auto handler) {
            if (!at_once) {
                asio::post(context, [dropped = std::move(handler)]() mutable {
                    [[maybe_unused]] const auto gone = std::move(dropped);
                });
            }
        },
        token);
}

net::task<> await_what_is_dropped(asio::io_context& context, bool at_once) {
    co_await async_drop(context, at_once, net::use_task);
}

template <class Token>
auto async_refuse(Token&& token) {
    return asio::async_initiate<Token, void(std::error_code)>(
        [](auto handler) {
            [[maybe_unused]] const auto gone = std::move(handler);
            throw std::runtime_error("cannot be started");
        },
        token);
}

net::task<> await_what_is_refused() {
    co_await async_refuse(net::use_task);
}

} // namespace

BOOST_AUTO_TEST_CASE(an_operation_that_drops_its_handler_is_cancelled) {
    for (const bool at_once : {true, false}) {
        host here;
        std::exception_ptr seen;
        net::co_spawn(here.guest, await_what_is_dropped(here.context, at_once),
                      [&](std::exception_ptr error) { seen = error; });
        here.context.run_for(30s);
        BOOST_TEST(is_canceled(seen));
    }
}

BOOST_AUTO_TEST_CASE(an_operation_that_fails_to_start_throws) {
    host here;
    std::exception_ptr seen;
    net::co_spawn(here.guest, await_what_is_refused(), [&](std::exception_ptr error) { seen = error; });
    here.context.run_for(30s);
    BOOST_TEST_REQUIRE(static_cast<bool>(seen));
    BOOST_CHECK_THROW(std::rethrow_exception(seen), std::runtime_error);
}

namespace {

asio::awaitable<pid_t> thread_of_coroutine() {
    co_return ::gettid();
}

/// An operation that ignores the executor of its handler.
auto async_call_directly(asio::thread_pool& pool) {
    return asio::async_initiate<const net::use_task_t&, void()>(
        [&pool](auto handler) { asio::post(pool, [call = std::move(handler)]() mutable { call(); }); },
        net::use_task);
}

net::task<int> count_wrong_threads(asio::thread_pool& pool) {
    const pid_t own = ::gettid();
    int wrong = 0;
    for (int round = 0; round < 100; ++round) {
        const pid_t worker = co_await asio::co_spawn(pool, thread_of_coroutine(), net::use_task);
        wrong += worker == own || ::gettid() != own;
        co_await asio::post(pool, net::use_task);
        wrong += ::gettid() != own;
        co_await async_call_directly(pool);
        wrong += ::gettid() != own;
    }
    co_return wrong;
}

asio::awaitable<void> sleep_in_asio(std::chrono::microseconds duration) {
    const auto executor = co_await asio::this_coro::executor;
    asio::steady_timer timer(executor, duration);
    co_await timer.async_wait(asio::use_awaitable);
}

net::task<> sleep_in_pool(asio::thread_pool& pool, std::chrono::microseconds duration) {
    co_await asio::co_spawn(asio::make_strand(pool), sleep_in_asio(duration), net::use_task);
}

/// Reads four bytes from a socket of the pool, to which only two are written.
net::task<> read_in_pool(asio::thread_pool& pool, bool writer_closes) {
    asio::local::stream_protocol::socket reader(pool);
    asio::local::stream_protocol::socket writer(pool);
    asio::local::connect_pair(reader, writer);
    std::string data = "four";
    writer.send(asio::buffer(data, 2));
    if (writer_closes) {
        writer.close();
    }
    co_await asio::async_read(reader, asio::buffer(data), net::use_task);
}

net::task<std::error_code> error_within(net::task<> work, std::chrono::microseconds timeout) {
    try {
        co_await net::with_deadline(std::move(work), timeout);
    } catch (const std::system_error& e) {
        co_return e.code();
    }
    co_return std::error_code();
}

} // namespace

BOOST_AUTO_TEST_CASE(await_thread_pool) {
    asio::thread_pool pool(4);
    host here;
    std::future<int> wrong = net::co_spawn(here.guest, count_wrong_threads(pool), asio::use_future);
    here.context.run();
    BOOST_TEST(wrong.get() == 0);
    net::loop self_driven;
    BOOST_TEST(self_driven.run(count_wrong_threads(pool)) == 0);
}

BOOST_AUTO_TEST_CASE(a_deadline_cancels_work_in_a_thread_pool) {
    asio::thread_pool pool(2);
    net::loop l;
    for (std::chrono::microseconds timeout = 1us; timeout < 500us; timeout += 5us) {
        BOOST_TEST((l.run(error_within(sleep_in_pool(pool, 1h), timeout)) == net::errc::timed_out));
        BOOST_TEST((l.run(error_within(read_in_pool(pool, false), timeout)) == net::errc::timed_out));
        const std::error_code race = l.run(error_within(sleep_in_pool(pool, 100us), timeout));
        BOOST_TEST((!race || race == net::errc::timed_out));
    }
}

BOOST_AUTO_TEST_CASE(the_end_of_an_asio_stream_is_reported_like_that_of_a_phoenix_stream) {
    asio::thread_pool pool(1);
    net::loop l;
    BOOST_TEST((l.run(error_within(read_in_pool(pool, true), 1h)) == net::errc::end_of_stream));
}

BOOST_AUTO_TEST_CASE(destroying_a_thread_pool_cancels_the_task_that_awaits_it) {
    auto pool = std::make_unique<asio::thread_pool>(1);
    host here;
    std::exception_ptr seen;
    const auto sleep_without_strand = [](asio::thread_pool& target) -> net::task<> {
        co_await asio::co_spawn(target, sleep_in_asio(1h), net::use_task);
    };
    net::co_spawn(here.guest, sleep_without_strand(*pool), [&](std::exception_ptr error) { seen = error; });
    here.context.poll();
    pool.reset();
    here.context.run();
    BOOST_TEST(is_canceled(seen));
}

namespace {

/// Awaits an operation that `initiate(handler)` starts.
template <class Initiate, class Token = net::use_task_t>
net::task<> await_custom(Initiate initiate, Token token = Token()) {
    co_await asio::async_initiate<Token, void()>(initiate, token);
}

} // namespace

BOOST_AUTO_TEST_CASE(the_executor_of_an_operation_may_outlive_the_loop) {
    std::function<void()> post_late;
    bool ran = false;
    std::make_unique<net::loop>()->run(await_custom([&](auto handler) {
        post_late = [&ran, executor = handler.get_executor()] {
            asio::post(executor, [&ran] { ran = true; });
        };
        handler();
    }));
    post_late();
    BOOST_TEST(!ran);
}

BOOST_AUTO_TEST_CASE(a_bound_executor_gets_the_cancellation_and_need_not_run_it_if_the_operation_ends) {
    for (const bool executor_runs : {true, false}) {
        asio::io_context other;
        host here;
        std::function<void()> complete;
        bool was_canceled = false;
        const auto initiate = [&](auto handler) {
            asio::get_associated_cancellation_slot(handler).assign([&](auto) { was_canceled = true; });
            complete = [kept = std::make_shared<decltype(handler)>(std::move(handler))] {
                (*kept)();
            };
        };
        here.guest.spawn(await_custom(initiate, asio::bind_executor(other, net::use_task)));
        here.context.poll();
        here.guest.stop();
        here.context.poll();
        BOOST_TEST(!was_canceled);
        if (executor_runs) {
            other.poll();
        }
        complete();
        here.context.poll();
        BOOST_TEST(here.guest.is_at_rest());
        other.poll();
        BOOST_TEST(was_canceled == executor_runs);
    }
}

BOOST_AUTO_TEST_SUITE_END()
