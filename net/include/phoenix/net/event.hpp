// A flag that coroutines can wait for, and a timer that sets it.
//
//   event ready;
//   co_await ready.wait();      // in any number of coroutines
//   ready.set();                // wakes them all; later waits return immediately until reset()
//
// Waiters resume in the order in which they began to wait. A cancelled wait throws errc::canceled. Use an
// event only on the loop's thread; other threads can call set() through loop::post.
#pragma once

#include <phoenix/net/detail/timer_queue.hpp>
#include <phoenix/net/detail/waiter.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

#include <algorithm>

namespace phoenix::net {

class event {
public:
    class awaiter : private detail::waiter {
    public:
        explicit awaiter(event& target) noexcept : target_(target) {}

        [[nodiscard]] bool await_ready() const noexcept { return false; }

        template <task_promise Promise>
        bool await_suspend(std::coroutine_handle<Promise> awaiting) noexcept {
            return !refuse_stopped(awaiting) && begin(awaiting, target_.is_set_, target_.waiters_);
        }

        void await_resume() const { throw_if_canceled(); }

        [[nodiscard]] bool await_failed() const noexcept { return was_canceled(); }

        [[nodiscard]] detail::failure await_failure() const noexcept { return cancellation(); }

    private:
        event& target_;
    };

    [[nodiscard]] bool is_set() const noexcept { return is_set_; }

    void set() noexcept {
        waiters_.assert_here();
        is_set_ = true;
        waiters_.wake_all();
    }

    /// Like set(), but the waiters resume as soon as the running coroutine suspends, before others that are ready.
    void set_urgently() noexcept {
        waiters_.assert_here();
        is_set_ = true;
        waiters_.wake_all_urgently();
    }

    void reset() noexcept {
        waiters_.assert_here();
        is_set_ = false;
    }

    [[nodiscard]] awaiter wait() noexcept { return awaiter(*this); }

private:
    bool is_set_ = false;
    detail::waiter_list waiters_;
};

/// Sets an event at a given time, for coroutines that repeatedly wait for an event or a deadline.
///
///   event work;
///   event_timer at(co_await this_loop(), work);
///   at.set(next_due);           // replaces the previous time
///   co_await work.wait();       // until the event is set, or until next_due
///
/// Unlike with_deadline, the timer cancels no task, and the wait does not throw errc::timed_out. The event must outlive
/// the timer. Use the timer and the event only on the loop's thread.
class event_timer : private timer {
public:
    event_timer(loop& owner, event& target) noexcept : timer(&ring), loop_(owner), target_(target) {}

    ~event_timer() { loop_.disarm(*this); }

    /// Sets the event at or after `when`; `no_deadline` means never. After std::bad_alloc, the timer is disarmed.
    void set(monotonic_time when) {
        // A timer that is due stays in place. If each piece of input armed it anew, it would never fire.
        if (when == when_ || (is_armed() && std::max(when, when_) <= loop_.now())) {
            return;
        }
        loop_.disarm(*this);
        when_ = no_deadline;
        if (when != no_deadline) {
            loop_.arm(*this, when);
            when_ = when;
        }
    }

    /// True if the time has passed, but the loop first handles input that has arrived. Code that was woken for another
    /// reason must not take that time for a timeout yet, since an answer may be among this input.
    [[nodiscard]] bool is_overdue() const noexcept {
        return loop_.has_overdue_timers() && when_ <= loop_.now();
    }

private:
    static void ring(timer& self) noexcept {
        auto& here = static_cast<event_timer&>(self);
        here.when_ = no_deadline;
        here.target_.set();
    }

    loop& loop_;
    event& target_;
    monotonic_time when_ = no_deadline;
};

} // namespace phoenix::net
