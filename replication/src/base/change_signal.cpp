#include "base/change_signal.hpp"

#include <phoenix/net/result.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "base/cancellation_check.hpp"

namespace phoenix::replication {

net::task<bool> change_signal::wait_until(net::monotonic_time deadline) {
    const auto changed = co_await net::as_result(net::with_deadline(changed_.wait(), deadline));
    if (!changed && changed.error() != net::errc::timed_out) {
        co_return net::detail::failure_of(changed);
    }
    co_return changed.has_value();
}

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

void change_signal::check_conditions() noexcept {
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
