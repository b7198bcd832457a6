// Lets coroutines wait until something has changed. Unlike net::event, it keeps no state, and has a deadline.
//
//   const auto is_drained = [&] { return queue.empty(); };
//   co_await changed.until(is_drained);             // the queue is empty now
//   changed.notify();                               // by the owner of the queue, after any change
#pragma once

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/event.hpp>

#include <functional>
#include <vector>

namespace phoenix::replication {

class change_signal {
public:
    /// Must be cheap, and have no side effects.
    using condition = std::function<bool()>;

    /// Waits for the next notify(). Returns false if `deadline` comes first.
    [[nodiscard]] net::task<bool> wait_until(net::monotonic_time deadline);

    /// Waits until a condition holds. Returns false if `deadline` comes first. The wait costs each notify() only a call
    /// of `holds`.
    ///
    /// Other code runs between notify() and the resumption, so the condition is checked again then. The caller can thus
    /// rely on it until its next suspension. A task that was cancelled in that gap gets errc::canceled.
    [[nodiscard]] net::task<bool> until(condition holds, net::monotonic_time deadline = net::no_deadline);

    void notify() noexcept {
        notify_unconditional();
        if (!waiters_.empty()) {
            check_conditions();
        }
    }

    /// Wakes only the callers of wait_until().
    void notify_unconditional() noexcept {
        changed_.set();
        changed_.reset();
    }

private:
    struct waiter {
        const condition& holds;
        net::event& woken;
    };

    void check_conditions() noexcept;

    net::event changed_;
    std::vector<const waiter*> waiters_;
};

} // namespace phoenix::replication
