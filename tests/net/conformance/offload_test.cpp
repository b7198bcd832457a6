#include <phoenix/net/cpu_set.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/file.hpp>
#include <phoenix/net/offload.hpp>
#include <phoenix/net/when_any.hpp>

#include "child.hpp"
#include "suite.hpp"
#include "talk.hpp"

#include <boost/test/unit_test.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <functional>
#include <latch>
#include <memory>
#include <set>
#include <stdexcept>
#include <stop_token>
#include <thread>
#include <vector>

#include <sched.h>
#include <sys/syscall.h>

namespace phoenix::net::conformance {

namespace {

loop_options with_offload_threads(std::uint32_t count) {
    loop_options options;
    options.offload_threads = count;
    return options;
}

void block_until_stopped(const std::stop_token& token) {
    std::latch stopped(1);
    const std::stop_callback callback(token, [&stopped] { stopped.count_down(); });
    stopped.wait();
}

task<> offload_each_kind(bool has_threads) {
    const std::thread::id own = std::this_thread::get_id();
    const auto identify = [] {
        return std::this_thread::get_id();
    };
    const std::thread::id worker = co_await offload(identify);
    BOOST_TEST((worker != own) == has_threads);
    BOOST_TEST((std::this_thread::get_id() == own));

    auto move_only = [number = std::make_unique<int>(7)]() mutable {
        return std::move(number);
    };
    const std::unique_ptr<int> returned = co_await offload(std::move(move_only));
    BOOST_TEST(*returned == 7);

    const auto fail = [] {
        throw_error(make_error(EIO), "the function");
    };
    const std::error_code code = co_await code_of(offload(fail));
    check_code(code, std::errc::io_error);
}

/// Uses two forms: a named lambda that is copied, and one that is moved.
task<> offload_named_lambdas() {
    std::vector<std::thread::id> destroyed_on;
    const auto record = [&destroyed_on](void*) {
        destroyed_on.push_back(std::this_thread::get_id());
    };
    auto function = [owned = std::shared_ptr<void>(nullptr, record)] {
        return owned.use_count();
    };
    long owners = co_await offload(function);
    BOOST_TEST(owners == 2);
    owners = co_await offload(std::move(function));
    BOOST_TEST(owners == 1);
    BOOST_TEST((destroyed_on == std::vector{std::this_thread::get_id()}));
}

task<> offload_in_order() {
    std::vector<int> order;
    loop& here = co_await this_loop();
    scope calls(here);
    for (int number = 0; number < 20; ++number) {
        calls.spawn(offload([&order, number] { order.push_back(number); }));
    }
    co_await calls.join();
    BOOST_TEST(order.size() == 20U);
    BOOST_TEST(std::ranges::is_sorted(order));
}

task<> keep_offload_code(task<> work, std::error_code& code) {
    code = co_await code_of(std::move(work));
}

/// Stops two calls while the first one occupies the only thread.
task<> stop_running_and_queued(bool has_threads) {
    loop& here = co_await this_loop();
    scope running(here);
    scope queued(here);
    const auto stop_both = [&] {
        queued.cancel();
        running.cancel();
    };
    const auto first = [&](const std::stop_token& token) {
        if (has_threads) {
            here.post(stop_both);
        } else {
            stop_both();
        }
        block_until_stopped(token);
        throw_error(make_error(EIO), "the function's own result");
    };
    bool second_ran = false;
    std::error_code first_code;
    std::error_code second_code;
    running.spawn(keep_offload_code(offload(first), first_code));
    queued.spawn(keep_offload_code(offload([&second_ran] { second_ran = true; }), second_code));
    co_await running.join();
    co_await queued.join();
    check_code(first_code, std::errc::io_error);
    check_code(second_code, errc::canceled);

    // The only thread would run the second function before this one.
    const auto third = [&second_ran] {
        return second_ran;
    };
    const bool has_run = co_await offload(third);
    BOOST_TEST(!has_run);
}

/// Blocks all three threads, and uses a file and a name meanwhile.
task<> block_all_offload_threads() {
    std::latch three_run(3);
    std::latch released(1);
    std::array<std::thread::id, 12> threads;
    loop& here = co_await this_loop();
    scope calls(here);
    for (std::size_t index = 0; index < threads.size(); ++index) {
        calls.spawn(offload([&, index] {
            threads.at(index) = std::this_thread::get_id();
            if (index < 3) {
                three_run.arrive_and_wait();
            }
            released.wait();
        }));
    }
    co_await turns(1);
    const auto names = co_await list_directory("/");
    const auto addresses = co_await resolve("localhost", 80);
    released.count_down();
    co_await calls.join();
    BOOST_TEST(std::set(threads.begin(), threads.end()).size() == 3U);
}

void give_up_when_stopped(const std::stop_token& token) {
    block_until_stopped(token);
    throw_error(errc::canceled, "the function");
}

task<> offload_with_deadline() {
    co_await with_deadline(offload(give_up_when_stopped), std::chrono::milliseconds(1));
}

task<> offload_in_combinators() {
    const std::error_code code = co_await code_of(offload_with_deadline());
    check_code(code, errc::timed_out);
    const auto two = [] {
        return 2;
    };
    const auto any = co_await when_any(offload(give_up_when_stopped), offload(two));
    BOOST_TEST(std::get<1>(any) == 2);
    const auto all = co_await when_all(offload(two), offload(two));
    BOOST_TEST(std::get<0>(all) + std::get<1>(all) == 4);
}

task<> expect_no_blocked_signals() {
    const auto blocks_termination = [] {
        sigset_t blocked;
        ::pthread_sigmask(SIG_SETMASK, nullptr, &blocked);
        return ::sigismember(&blocked, SIGTERM) == 1;
    };
    const bool is_blocked = co_await offload(blocks_termination);
    BOOST_TEST(!is_blocked);
}

} // namespace

// A process that the function starts would inherit the mask, and ignore SIGTERM.
CONFORMANCE_CASE(an_offloaded_function_has_the_signal_mask_of_its_loop, needs_kernel) {
    row.open(loop_options())->run(expect_no_blocked_signals());
}

CONFORMANCE_CASE(offload_returns_the_result_or_throws_the_exception_on_the_loop, needs_nothing) {
    row.open(loop_options())->run(offload_each_kind(row.uses_kernel));
}

CONFORMANCE_CASE(offload_destroys_its_function_once_and_on_the_loop, needs_nothing) {
    row.open(loop_options())->run(offload_named_lambdas());
}

CONFORMANCE_CASE(offload_begins_the_calls_in_order, needs_nothing) {
    row.open(with_offload_threads(1))->run(offload_in_order());
}

CONFORMANCE_CASE(offload_drops_a_stopped_call_unless_it_has_begun, needs_nothing) {
    row.open(with_offload_threads(1))->run(stop_running_and_queued(row.uses_kernel));
}

CONFORMANCE_CASE(offload_is_bounded_and_starves_neither_files_nor_lookups, needs_kernel) {
    row.open(with_offload_threads(3))->run(block_all_offload_threads());
}

CONFORMANCE_CASE(offload_works_with_deadlines_and_combinators, needs_kernel) {
    row.open(loop_options())->run(offload_in_combinators());
}

CONFORMANCE_CASE(offload_delays_the_destruction_of_its_loop, needs_kernel) {
    std::latch has_begun(1);
    bool has_ended = false;
    auto world = row.open(loop_options());
    world->here().spawn(offload([&](const std::stop_token& token) {
        has_begun.count_down();
        block_until_stopped(token);
        has_ended = true;
    }));
    while (!has_begun.try_wait()) {
        world->run_for(std::chrono::microseconds(100));
    }
    world.reset();
    BOOST_TEST(has_ended);
}

CONFORMANCE_CASE(offload_does_not_share_the_cpu_of_a_pinned_loop, needs_kernel) {
    loop_options options;
    options.cpu = static_cast<unsigned>(::sched_getcpu());
    std::string cpus;
    row.open(options)->run(offload([&cpus] { cpus = cpu_set::of_this_thread().to_string(); }));
    BOOST_TEST(cpus == cpu_set::of_this_thread().to_string());
}

CONFORMANCE_CASE(offload_fails_if_no_thread_can_be_started, needs_kernel | needs_seccomp) {
    BOOST_TEST(in_child([&row] {
                   const auto world = row.open(loop_options());
                   refuse_system_call(SYS_clone3, ENOSYS);
                   refuse_system_call(SYS_clone, EAGAIN);
                   std::error_code code;
                   world->run(keep_offload_code(offload([] {}), code));
                   expect(code == errc::no_thread, "expected errc::no_thread, found " + code.message());
               }) == "");
}

} // namespace phoenix::net::conformance
