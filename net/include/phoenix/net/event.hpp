// A flag that coroutines can wait for.
//
//   event ready;
//   co_await ready.wait();      // in any number of coroutines
//   ready.set();                // wakes them all; later waits return immediately until reset()
//
// Waiters resume in the order in which they began to wait. A cancelled wait throws errc::canceled. Use an
// event only on the loop's thread; other threads can call set() through loop::post.
#pragma once

#include <phoenix/net/detail/waiter.hpp>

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

} // namespace phoenix::net
