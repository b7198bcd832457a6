#include "base/change_signal.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/cancellation_check.hpp"

namespace phoenix::replication {

net::task<bool> change_signal::until(condition holds, net::monotonic_time deadline) {
    net::loop& loop = co_await net::this_loop();
    net::event woken;
    net::event_timer timer(loop, woken);
    const waiter self{holds, woken};
    waiters_.push_back(&self);
    const scope_exit leave([this, &self] { std::erase(waiters_, &self); });
    for (;;) {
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
