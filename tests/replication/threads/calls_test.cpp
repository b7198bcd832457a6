// Calls and writes from other threads: each is carried out or refused, and the caller learns which.
#include <phoenix/net/asio/bridge.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/shielded.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/unstable.hpp>

#include "../from_environment.hpp"
#include "lab.hpp"

#include <asio/bind_cancellation_slot.hpp>

#include <atomic>
#include <limits>
#include <random>
#include <set>
#include <stdexcept>
#include <stop_token>
#include <vector>

namespace phoenix::replication::testing {

BOOST_AUTO_TEST_SUITE(calls_test)

namespace {

net::task<int> answer_after(net::nanoseconds time) {
    co_await net::sleep_for(time);
    co_return 42;
}

net::task<> append(std::string* to, char letter) {
    *to += letter;
    co_return;
}

net::task<> record_turn(std::set<net::monotonic_time>* turns) {
    net::loop& loop = co_await net::this_loop();
    turns->insert(loop.now());
    std::this_thread::sleep_for(1ms);
}

net::task<> stop_loop() {
    net::loop& loop = co_await net::this_loop();
    loop.stop();
}

net::task<> sleep_long(std::atomic<bool>* has_begun) {
    *has_begun = true;
    co_await net::sleep_for(1h);
}

net::task<> fail_soon() {
    co_await net::sleep_for(1ms);
    throw std::range_error("mine");
}

/// Waits for the stop, and then makes a last write.
net::task<> sign_off(node* self, net::event* stopping, consistency_level level) {
    co_await stopping->wait();
    co_await net::sleep_for(5ms);
    const auto increment = [](auto count) {
        count.increment();
    };
    object<counter> farewells = self->open<counter>("farewells");
    const result<> written = co_await farewells.update(increment, call_options(level, 1h));
    written.throw_if_failed();
}

net::task<> run_until_signed_off(node* self, consistency_level level) {
    net::event stopping;
    co_await net::shielded(sign_off(self, &stopping, level), stopping);
}

node_id id_of(node& self) {
    return self.self().node;
}

} // namespace

BOOST_AUTO_TEST_CASE(a_future_gets_the_value_or_the_exception) {
    for (const net::driver_kind driver : {net::driver_kind::automatic, net::driver_kind::asio}) {
        thread_options options = quiet();
        options.loop.driver = driver;
        node_thread one(options_of(1), options);
        BOOST_TEST(one.call(id_of).get() == 1U);
        BOOST_TEST(one.call([](node&) { return answer_after(1ms); }).get() == 42);
        BOOST_TEST(
            *one.call([owned = std::make_unique<int>(7)](node&) mutable { return std::move(owned); }).get() ==
            7);
        BOOST_CHECK_THROW(one.call([](node&) { throw std::range_error("mine"); }).get(), std::range_error);
    }
}

BOOST_AUTO_TEST_CASE(calls_and_their_tasks_begin_in_order_even_if_a_callback_throws) {
    node_thread one(options_of(1), quiet());
    std::string order;
    {
        const blockade busy(one);
        one.call([&](node&) { return append(&order, 'a'); }, [](const std::exception_ptr&) { throw 1; });
        one.call([](node&) { return 'b'; }, [&](const std::exception_ptr&, char letter) { order += letter; });
    }
    one.stop();
    BOOST_TEST(order == "ab");
}

BOOST_AUTO_TEST_CASE(an_asio_handler_runs_on_its_executor_which_waits_for_it) {
    node_thread one(options_of(1), quiet());
    asio::io_context context;
    std::vector<int> answers;
    auto handler = asio::bind_executor(context, [&](const std::exception_ptr& error, int value) {
        answers.push_back(!context.get_executor().running_in_this_thread() ? 0
                          : error != nullptr                               ? -1
                                                                           : value);
    });
    const auto ask = [](node&) {
        return answer_after(20ms);
    };
    net::async_call(one, ask, handler);
    context.run();
    one.stop();
    net::async_call(one, ask, handler);
    context.restart();
    context.run();
    BOOST_TEST(answers == (std::vector{42, -1}), boost::test_tools::per_element());
}

BOOST_AUTO_TEST_CASE(an_asio_operation_is_cancelled_through_its_slot_and_completes_once) {
    node_thread one(options_of(1), quiet());
    asio::io_context context;
    asio::cancellation_signal signal;
    std::vector<std::error_code> answers;
    auto handler = asio::bind_cancellation_slot(
        signal.slot(), asio::bind_executor(context, [&](const std::exception_ptr& error) {
            answers.push_back(error != nullptr ? error_of([&] { std::rethrow_exception(error); })
                                               : std::error_code());
        }));
    std::atomic<bool> has_begun = false;
    const auto wait = [&](node&) {
        return sleep_long(&has_begun);
    };
    {
        const blockade busy(one);
        net::async_call(one, wait, handler);
        signal.emit(asio::cancellation_type::terminal);
    }
    context.run();
    BOOST_TEST(!has_begun);

    net::async_call(one, wait, handler);
    BOOST_TEST(eventually([&] { return has_begun.load(); }));
    // This type promises that the operation has had no effect.
    signal.emit(asio::cancellation_type::total);
    context.restart();
    BOOST_TEST(context.run_for(20ms) == 0U);
    signal.emit(asio::cancellation_type::terminal);
    context.run();
    signal.emit(asio::cancellation_type::terminal);
    one.stop();
    context.restart();
    context.run();
    BOOST_TEST((answers == std::vector<std::error_code>(2, net::errc::canceled)));
}

BOOST_AUTO_TEST_CASE(a_cancellation_may_race_with_the_end_of_the_task_and_of_the_node) {
    std::atomic<int> answers = 0;
    std::vector<std::stop_source> sources(1000);
    node_thread one(options_of(1), quiet());
    const auto count = [&](const std::exception_ptr&, int) {
        ++answers;
    };
    for (std::size_t index = 0; index < sources.size(); ++index) {
        one.call([index](node&) { return answer_after(index % 50 * 10us); }, count,
                 sources[index].get_token());
        std::this_thread::sleep_for(index % 7 * 10us);
        sources[index - index % 2].request_stop();
    }
    one.request_stop();
    std::ranges::for_each(sources, [](std::stop_source& each) { each.request_stop(); });
    one.stop();
    BOOST_TEST(answers == 1000);
}

BOOST_AUTO_TEST_CASE(a_stop_cancels_background_tasks_at_once_and_lets_them_write_a_last_value) {
    node_thread one(options_of(1), quiet({.stop_grace = 1h}));
    const view<counter> farewells = one.view_of<counter>("farewells");
    std::atomic<bool> has_begun = false;
    const auto wait = [&](node&) {
        return sleep_long(&has_begun);
    };
    BOOST_TEST(one.spawn(wait).is_ok());
    BOOST_TEST(
        one.spawn([](node& self) { return run_until_signed_off(&self, consistency_level::local); }).is_ok());
    BOOST_TEST((one.flush() && has_begun && farewells->value() == 0));
    one.stop();
    BOOST_TEST(farewells->value() == 1);
    BOOST_TEST(one.spawn(wait).error == errc::stopping);
}

BOOST_AUTO_TEST_CASE(the_grace_also_ends_for_a_shielded_task_that_waits_for_other_nodes) {
    node_options options = options_of(1);
    options.members = {1, 2};
    node_thread one(options, quiet({.stop_grace = 200ms}));
    BOOST_TEST(
        one.spawn([](node& self) { return run_until_signed_off(&self, consistency_level::all); }).is_ok());
    BOOST_TEST(error_of([&] { one.stop(); }) == errc::interrupted);
}

BOOST_AUTO_TEST_CASE(the_failure_of_a_background_task_is_logged_and_thrown_by_the_stop) {
    std::atomic<int> errors = 0;
    thread_options options;
    options.loop.log.sink = [&](const net::log_record& each) {
        errors += each.message == "a background task has failed: mine" ? 1 : 0;
    };
    node_thread one(options_of(1), options);
    BOOST_TEST(one.spawn([](node&) { return fail_soon(); }).is_ok());
    BOOST_TEST(eventually([&] { return errors == 1; }));
    BOOST_TEST(one.call(id_of).get() == 1U);
    BOOST_CHECK_THROW(one.stop(), std::range_error);
}

BOOST_AUTO_TEST_CASE(the_constructor_throws_the_errors_of_the_node) {
    BOOST_TEST(error_of([] { node_thread(options_of(0), quiet()); }) == errc::invalid_options);
    BOOST_TEST(error_of([] { node_thread(options_of(1), quiet({.queue_capacity = 1})); }) ==
               errc::invalid_options);
    const auto fail = [](node&) {
        throw_error(errc::busy, "mine");
    };
    BOOST_TEST(error_of([&] { node_thread(options_of(1), quiet({.before_run = fail})); }) == errc::busy);
}

BOOST_AUTO_TEST_CASE(the_failure_of_the_node_reaches_every_caller) {
    node_options options = options_of(1);
    options.directory = "/dev/null/data";
    node_thread one(options, quiet());
    std::future<int> pending = one.call([](node&) { return answer_after(1h); });
    const std::error_code cause = error_of([&] { one.wait_until_caught_up(); });
    BOOST_TEST((cause && cause != errc::stopping && cause != errc::interrupted));
    BOOST_CHECK_THROW(pending.get(), std::system_error);
    BOOST_TEST(one.increment("hits").reason.contains(options.directory));
    BOOST_TEST(error_of([&] { return one.view_of<counter>("hits"); }) == errc::stopping);
    BOOST_TEST(error_of([&] { one.stop(); }) == cause);
}

BOOST_AUTO_TEST_CASE(the_views_of_a_failed_node_throw_the_cause) {
    struct fuse final : service {
        net::task<> run() override {
            co_await blown.wait();
            throw std::range_error("the fuse has blown");
        }

        net::event blown;
    };

    const auto added = std::make_shared<fuse>();
    node_thread one(options_of(1),
                    quiet({.before_run = [&](node& self) { self.admin().add_service(added); }}));
    const view<counter> hits = one.view_of<counter>("hits");
    one.call([&](node&) { added->blown.set(); }).get();
    BOOST_TEST(eventually([&] { return error_of([&] { return hits->value(); }) == errc::stopping; }));
    BOOST_CHECK_EXCEPTION(static_cast<void>(hits.read()), std::system_error, [](const std::system_error& e) {
        return std::string_view(e.what()).contains("the fuse has blown");
    });
}

BOOST_AUTO_TEST_CASE(a_stop_lets_tasks_finish_and_cancels_those_that_take_too_long) {
    node_thread one(options_of(1), quiet({.stop_grace = 300ms}));
    std::future<int> quick = one.call([](node&) { return answer_after(10ms); });
    std::future<int> endless = one.call([](node&) { return answer_after(1h); });
    one.stop();
    BOOST_TEST(quick.get() == 42);
    BOOST_TEST(error_of([&] { endless.get(); }) == errc::interrupted);
    BOOST_TEST(error_of([&] { one.call(id_of).get(); }) == errc::stopping);
}

BOOST_AUTO_TEST_CASE(the_thread_of_the_node_may_write_but_not_wait_for_itself) {
    node_thread one(options_of(1), quiet());
    BOOST_TEST(error_of([&] { return one.call([&](node&) { return one.flush(); }).get(); }) ==
               errc::invalid_request);
    BOOST_TEST(error_of([&] { one.call([&](node&) { one.stop(); }).get(); }) == errc::invalid_request);
    const auto inside = [&](const std::function<void()>& wait) {
        return error_of([&] { one.call([&](node&) { wait(); }).get(); });
    };
    BOOST_TEST(inside([&] { one.call(id_of).get(); }) == errc::invalid_request);
    BOOST_TEST(inside([&] { one.wait_until_caught_up(); }) == errc::invalid_request);
    BOOST_TEST(inside([&] { static_cast<void>(one.view_of<counter>("hits")); }) == errc::invalid_request);
    BOOST_TEST(inside([&] { static_cast<void>(one.subscribe([](node&) { return subscription(); })); }) ==
               errc::invalid_request);
    BOOST_TEST(one.call([&](node&) { return one.call(id_of); }).get().get() == one.call(id_of).get());
    BOOST_TEST(one.call([&](node&) { return one.increment("hits"); }).get().is_ok());
    BOOST_TEST(eventually([&] { return count_at(one, "hits") == 1; }));
}

BOOST_AUTO_TEST_CASE(a_write_may_be_queued_before_the_node_runs) {
    node_thread one(options_of(1),
                    quiet({.before_run = [&one](node&) { one.increment("hits").throw_if_failed(); }}));
    BOOST_TEST((one.flush() && count_at(one, "hits") == 1));
}

BOOST_AUTO_TEST_CASE(a_full_queue_refuses_calls_and_writes_but_no_flush) {
    node_thread one(options_of(1), quiet({.queue_capacity = 8}));
    std::size_t accepted = 0;
    {
        const blockade busy(one);
        while (accepted < 100 && one.increment(std::to_string(accepted))) {
            ++accepted;
        }
        BOOST_TEST((accepted >= 8 && accepted <= 16));
        BOOST_TEST(put(one, "tea", "green").error == errc::overloaded);
        BOOST_TEST(error_of([&] { one.call(id_of).get(); }) == errc::overloaded);
        BOOST_TEST(one.flush(1ms).error == net::errc::timed_out);
    }
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(one.call([](node& self) { return unstable::objects(self).size(); }).get() == accepted);
}

BOOST_AUTO_TEST_CASE(the_number_of_running_tasks_is_bounded) {
    node_thread one(options_of(1), quiet({.queue_capacity = 2, .stop_grace = 0s}));
    std::future<int> last;
    for (int call = 0; call < 3; ++call) {
        last = one.call([](node&) { return answer_after(1min); });
        BOOST_TEST(one.flush().is_ok());
    }
    BOOST_TEST(error_of([&] { last.get(); }) == errc::overloaded);
}

BOOST_AUTO_TEST_CASE(a_thread_can_remove_elements_while_the_memory_is_full) {
    node_options options = options_of(1);
    options.memory_max = 16UL << 20;
    node_thread one(options, quiet());
    const auto add = [&](std::size_t bytes) {
        one.update<texts>("all", [bytes](auto all) { all.put("key", std::string(bytes, 'x')); })
            .throw_if_failed();
        return one.flush().error;
    };
    BOOST_TEST(!add(options.memory_max));
    BOOST_TEST(add(1) == errc::memory_full);
    BOOST_TEST(one.shrink<texts>("all", [](auto all) { all.clear(); }).is_ok());
    BOOST_TEST(!add(1));
}

BOOST_AUTO_TEST_CASE(the_copies_of_views_count_towards_the_memory_limit) {
    constexpr std::size_t bytes = 100'000;
    node_options options = options_of(1);
    options.memory_max = 16UL << 20;
    node_thread one(options, quiet());
    const auto add = [&](int number) {
        one.update<texts>("text:" + std::to_string(number),
                          [](auto all) { all.put("key", std::string(bytes, 'x')); })
            .throw_if_failed();
        return one.flush().error;
    };
    const auto viewed_bytes = [&] {
        return one.call([](node& self) { return self.status().memory.auxiliary.views; }).get();
    };
    for (int number = 0; number < 60; ++number) {
        BOOST_TEST(!add(number));
    }
    {
        const auto all = one.view_of_prefix<texts>("text:");
        BOOST_TEST(eventually([&] { return viewed_bytes() > 2 * 60 * bytes; }));
        BOOST_TEST(add(60) == errc::memory_full);
    }
    BOOST_TEST(eventually([&] { return viewed_bytes() == 0; }));
    BOOST_TEST(!add(60));
}

BOOST_AUTO_TEST_CASE(a_failed_write_is_reported_to_the_thread_that_made_it) {
    std::atomic<int> failures = 0;
    node_thread one(options_of(1),
                    quiet({.on_write_failure = [&](std::string_view, const result<>&) { ++failures; }}));
    BOOST_TEST(one.increment(std::string(100'000, 'k')).is_ok());
    BOOST_TEST(one.increment("hits").is_ok());
    BOOST_TEST(std::async(std::launch::async, [&] { return one.flush(); }).get().is_ok());
    const result<> refused = one.flush();
    BOOST_TEST((refused.outcome == outcome::rejected && refused.error == errc::limit_exceeded));
    BOOST_TEST(count_at(one, "hits") == 1);

    BOOST_TEST(one.update<counter>("hits", [](auto) { throw std::range_error("mine"); }).is_ok());
    BOOST_TEST(one.flush().error == errc::handler_failed);
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(failures == 2);
}

BOOST_AUTO_TEST_CASE(a_flush_is_unknown_if_the_failures_of_its_thread_may_be_forgotten) {
    node_thread one(options_of(1), quiet());
    const auto fail = [&] {
        return one.update<counter>("hits", [](auto) { throw std::range_error("mine"); }).is_ok();
    };
    BOOST_TEST(fail());
    for (int thread = 0; thread < 65'536; ++thread) {
        std::thread([&] { eventually(fail); }).join();
    }
    BOOST_TEST((one.flush().outcome == outcome::unknown));
    BOOST_TEST(one.flush().is_ok());
}

BOOST_AUTO_TEST_CASE(increments_are_combined_and_overtake_no_earlier_write) {
    node_thread one(options_of(1), quiet());
    BOOST_TEST((one.increment("hits", 5) && one.flush()));
    {
        const blockade busy(one);
        BOOST_TEST(one.remove<counter>("hits").is_ok());
        for (int round = 0; round < 20'000; ++round) {
            BOOST_REQUIRE(one.increment("hits", 2) && one.decrement("hits", 3));
        }
    }
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(count_at(one, "hits") == -20'000);
    BOOST_TEST(one.call([](node& self) { return unstable::objects(self).changes(); }).get() < 10U);
}

BOOST_AUTO_TEST_CASE(a_write_or_call_comes_after_the_earlier_increments_of_its_thread) {
    node_thread one(options_of(1), quiet({.increment_interval = 1h}));
    const auto has_deadline = [](node& self) {
        return self.open<counter>("hits").deadline().has_value();
    };
    std::future<bool> is_limited;
    {
        const blockade busy(one);
        BOOST_TEST((one.increment("hits") && one.expire_after<counter>("hits", 1h)));
        BOOST_TEST(
            (one.increment("failures", 5) && one.remove<counter>("failures") && one.increment("failures")));
        is_limited = one.call(has_deadline);
    }
    BOOST_TEST(is_limited.get());
    BOOST_TEST(count_at(one, "failures") == 1);
    BOOST_TEST((one.increment("hits") && count_at(one, "hits") == 2));
}

// There are more threads than stripes of increments, and some increments find their stripe full.
BOOST_AUTO_TEST_CASE(each_call_sees_exactly_the_earlier_writes_of_its_thread) {
    const std::uint64_t seed = from_environment("PHOENIX_TEST_SEED", std::random_device()());
    BOOST_TEST_INFO_SCOPE("PHOENIX_TEST_SEED=" << seed);
    std::atomic<int> wrong = 0;
    node_thread one(options_of(1), quiet({.queue_capacity = 64}));
    const auto work = [&](std::uint64_t number) {
        std::mt19937_64 random(seed + number);
        const std::string key = std::to_string(number);
        std::int64_t expected = 0;
        for (int step = 0; step < 500; ++step) {
            const auto check = [&wrong, key, expected](node& self) {
                wrong += self.open<counter>(key)->value() != expected ? 1 : 0;
            };
            if (const std::uint64_t choice = random() % 32; choice < 24) {
                expected += one.increment(key) ? 1 : 0;
            } else if (choice < 27) {
                expected = one.remove<counter>(key) ? 0 : expected;
            } else if (choice < 31) {
                one.call(check, [](const std::exception_ptr&) {});
            } else {
                wrong += one.flush(1min) ? 0 : 1;
            }
        }
    };
    std::vector<std::future<void>> workers;
    for (std::uint64_t number = 0; number < 80; ++number) {
        workers.push_back(std::async(std::launch::async, work, number));
    }
    workers.clear();
    one.stop();
    BOOST_TEST(wrong == 0);
}

BOOST_AUTO_TEST_CASE(a_sum_of_increments_does_not_wrap_around) {
    node_thread one(options_of(1), quiet());
    constexpr std::int64_t most = std::numeric_limits<std::int64_t>::max();
    {
        const blockade busy(one);
        BOOST_TEST((one.increment("hits", most) && one.increment("hits", 5)));
    }
    BOOST_TEST((one.flush() && one.decrement("hits", most) && one.flush()));
    BOOST_TEST(count_at(one, "hits") == 5);
}

BOOST_AUTO_TEST_CASE(only_the_first_increment_sets_the_deadline) {
    node_thread one(options_of(1), quiet());
    const auto deadline = [](node& self) {
        return self.open<counter>("hits").deadline().value_or(0);
    };
    BOOST_TEST((one.increment("hits", 1, expiry::unless_set(1h)) && one.flush()));
    const std::uint64_t first = one.call(deadline).get();
    BOOST_TEST((one.increment("hits", 1, expiry::unless_set(2h)) && one.flush()));
    BOOST_TEST((first != 0 && one.call(deadline).get() == first));
}

BOOST_AUTO_TEST_CASE(a_thread_refuses_negative_amounts_and_sets_deadlines_as_an_object_does) {
    node_thread one(options_of(1), quiet());
    const auto is_negative = [](const std::system_error& e) {
        return e.code() == crdt::errc::negative_amount;
    };
    BOOST_CHECK_EXCEPTION((void)one.increment("hits", -5), std::system_error, is_negative);
    BOOST_CHECK_EXCEPTION((void)one.decrement("hits", -5), std::system_error, is_negative);
    const auto deadline = [&] {
        return one.call([](node& self) { return self.open<counter>("hits").deadline().value_or(0); }).get();
    };
    BOOST_TEST(one.increment("hits", 1, expiry::after(1h)).is_ok());
    const std::uint64_t first = deadline();
    BOOST_TEST((first != 0 && one.increment("hits", 1, expiry::after(2h)) && deadline() > first));
    BOOST_TEST((one.persist<counter>("hits") && deadline() == 0 && count_at(one, "hits") == 2));
}

BOOST_AUTO_TEST_CASE(increments_that_cancel_out_are_no_failure) {
    node_thread one(options_of(1), quiet());
    {
        const blockade busy(one);
        BOOST_TEST((one.increment("hits", 1, expiry::unless_set(1h)) && one.decrement("hits", 1) &&
                    one.increment("idle", 0, expiry::unless_set(1h))));
    }
    BOOST_TEST(one.flush().is_ok());
    BOOST_TEST(count_at(one, "hits") == 0);
}

BOOST_AUTO_TEST_CASE(the_node_gets_a_turn_after_each_slow_call) {
    std::set<net::monotonic_time> turns;
    node_thread one(options_of(1), quiet());
    {
        const blockade busy(one);
        for (int call = 0; call < 16; ++call) {
            one.call([&](node&) { return record_turn(&turns); }, [](const std::exception_ptr&) {});
        }
    }
    one.stop();
    BOOST_TEST(turns.size() == 16U);
}

BOOST_AUTO_TEST_CASE(all_calls_are_answered_if_one_of_them_stops_the_loop) {
    int answers = 0;
    {
        node_thread one(options_of(1), quiet());
        const blockade busy(one);
        for (int call = 0; call < 200; ++call) {
            one.call([](node&) { return stop_loop(); }, [&](const std::exception_ptr&) { ++answers; });
        }
    }
    BOOST_TEST(answers == 200);
}

BOOST_AUTO_TEST_CASE(queued_writes_wait_while_a_peer_exceeds_the_limit_on_lag) {
    node_thread first(options_of(1), quiet());
    first.wait_until_caught_up();
    node_options options = options_beside(first);
    options.slow_peers.lag_max = 1ms;
    options.tuning.delta.stall_max = 1min;
    node_thread second(options, quiet());
    second.wait_until_caught_up();
    {
        const blockade blocked(first);
        BOOST_TEST(eventually([&] { return put(second, "key", "value") && !second.flush(300ms); }));
    }
    BOOST_TEST(static_cast<bool>(second.flush(1min)));
}

BOOST_AUTO_TEST_SUITE_END()

} // namespace phoenix::replication::testing
