#include "base/change_signal.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include <coroutine>

namespace phoenix::replication {

namespace {

/// Throws errc::canceled if the task was cancelled. Never suspends.
class cancellation_check {
public:
    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <net::task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
        is_canceled_ = awaiting.promise().current_strand().stop_requested();
        return false;
    }

    void await_resume() const {
        if (is_canceled_) {
            net::throw_error(net::errc::canceled, "the wait was cancelled");
        }
    }

private:
    bool is_canceled_ = false;
};

} // namespace

net::task<bool> change_signal::until(condition holds, net::monotonic_time deadline) {
    net::loop& loop = co_await net::this_loop();
    net::event woken;
    net::event_timer timer(loop, woken);
    const waiter self{holds, woken};
    waiters_.push_back(&self);
    const scope_exit leave([this, &self] { std::erase(waiters_, &self); });
    for (;;) {
        // An event ignores a cancellation that comes after the wake-up.
        co_await cancellation_check();
        if (holds()) {
            co_return true;
        }
        if (deadline <= loop.now()) {
            co_return false;
        }
        timer.set(deadline);
        woken.reset();
        co_await woken.wait();
    }
}

void change_signal::notify() noexcept {
    changed_.set();
    changed_.reset();
    for (const waiter* const each : waiters_) {
        try {
            if (each->holds()) {
                each->woken.set();
            }
        } catch (...) {
            // The waiter repeats the call, and so gets the exception in its own task.
            each->woken.set();
        }
    }
}

} // namespace phoenix::replication
