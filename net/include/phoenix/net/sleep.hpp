// Sleeps and yields.
//
//   co_await sleep_for(10ms);
//   co_await yield();
//
// A sleep of zero length acts like yield(). Any other sleep, even until a time in the past, ends in a later turn of the
// loop, after the input that has arrived by then was handled. A cancelled wait throws errc::canceled.
#pragma once

#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

#include <chrono>
#include <concepts>
#include <coroutine>

namespace phoenix::net {

class sleep_awaiter : private timer, private waitable, private runnable {
public:
    explicit sleep_awaiter(monotonic_time until) noexcept : sleep_awaiter(until, nanoseconds(-1)) {}

    explicit sleep_awaiter(nanoseconds duration) noexcept : sleep_awaiter(monotonic_time(), duration) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        strand_ = &awaiting.promise().current_strand();
        waiting_ = awaiting;
        return suspend();
    }

    void await_resume() const {
        if (canceled_) [[unlikely]] {
            throw_canceled();
        }
    }

    [[nodiscard]] bool await_failed() const noexcept { return canceled_; }

    [[nodiscard]] static detail::failure await_failure() noexcept;

private:
    sleep_awaiter(monotonic_time until, nanoseconds duration) noexcept
        : timer(&fire), waitable(&stop), runnable(&resume), until_(until), duration_(duration) {}

    bool suspend();
    [[noreturn]] static void throw_canceled();
    static void fire(timer& self) noexcept;
    static void stop(waitable& self) noexcept;
    static void resume(runnable& self) noexcept;

    monotonic_time until_;
    nanoseconds duration_;
    strand* strand_ = nullptr;
    std::coroutine_handle<> waiting_;
    bool canceled_ = false;
};

/// Sleeps for at least `duration`. Yields if it is zero.
template <class Rep, class Period>
    requires std::convertible_to<std::chrono::duration<Rep, Period>, nanoseconds>
[[nodiscard]] sleep_awaiter sleep_for(std::chrono::duration<Rep, Period> duration) noexcept {
    const nanoseconds counted = saturated(duration);
    return counted < nanoseconds(0) ? sleep_awaiter(monotonic_time::min()) : sleep_awaiter(counted);
}

[[nodiscard]] inline sleep_awaiter sleep_until(monotonic_time when) noexcept {
    return sleep_awaiter(when);
}

/// Lets all currently ready coroutines run first. To let the loop poll its sockets too, use next_turn()
/// (turn_budget.hpp).
[[nodiscard]] inline sleep_awaiter yield() noexcept {
    return sleep_awaiter(nanoseconds(0));
}

} // namespace phoenix::net
