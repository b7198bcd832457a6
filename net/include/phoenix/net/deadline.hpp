// A timeout for any task or wait.
//
//   const reply r = co_await with_deadline(ask(peer), 50ms);
//   const auto data = co_await with_deadline(peer.read_some(), 1s);
//
// After the timeout, the task is cancelled. Once the task has ended, the await throws errc::timed_out, unless the task
// returned a result or failed for another reason. Data written by the task may still reach the peer seconds later, even
// after newer data from another connection. If that matters, the peer must recognize stale requests.
//
// Input that has arrived beats an overdue deadline: if the thread has stood still, the task first gets its input.
//
// An awaitable that is not a task, such as peer.read_some(), must be created and awaited in one expression, as above.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/time.hpp>

#include <chrono>
#include <concepts>
#include <coroutine>
#include <optional>
#include <utility>

namespace phoenix::net {

namespace detail {

/// Returns errc::timed_out if the deadline has caused `error`, or else `error`.
[[nodiscard]] std::exception_ptr failure_at_deadline(std::exception_ptr error, bool expired,
                                                     const strand& waiting) noexcept;

} // namespace detail

template <class T>
class [[nodiscard]] deadline_awaiter : private detail::completion, private waitable, private timer {
public:
    deadline_awaiter(task<T> work, std::optional<monotonic_time> deadline, nanoseconds duration) noexcept
        : completion(&ended), waitable(&stop), timer(&expire), work_(std::move(work)), deadline_(deadline),
          duration_(duration) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        waiting_ = &awaiting.promise().current_strand();
        loop& owner = waiting_->owner();
        branch_.emplace(std::move(work_), owner);
        if (waiting_->stop_requested()) {
            branch_->own_strand().request_stop();
        }
        owner.arm(*this, deadline_ ? *deadline_ : later(owner.backend().now(), duration_));
        if (branch_->start(*this, waiting_)) {
            owner.disarm(*this);
            return false;
        }
        waiter_ = awaiting;
        waiting_->wait_for(*this);
        return true;
    }

    T await_resume() {
        if (await_failed()) [[unlikely]] {
            std::rethrow_exception(await_failure());
        }
        return branch_->result().take();
    }

    [[nodiscard]] bool await_failed() noexcept { return !branch_->result().has_value(); }

    [[nodiscard]] std::exception_ptr await_failure() noexcept {
        return detail::failure_at_deadline(branch_->result().error(), expired_, *waiting_);
    }

private:
    static void ended(detail::completion& self) noexcept {
        auto& here = static_cast<deadline_awaiter&>(self);
        here.waiting_->owner().disarm(here);
        here.waiting_->done_waiting();
        here.waiter_.resume();
    }

    static void stop(waitable& self) noexcept {
        static_cast<deadline_awaiter&>(self).branch_->own_strand().request_stop();
    }

    static void expire(timer& self) noexcept {
        auto& here = static_cast<deadline_awaiter&>(self);
        here.expired_ = true;
        here.branch_->own_strand().request_stop();
    }

    task<T> work_;
    std::optional<monotonic_time> deadline_;
    nanoseconds duration_;
    std::optional<detail::branch<T>> branch_;
    strand* waiting_ = nullptr;
    std::coroutine_handle<> waiter_;
    bool expired_ = false;
};

/// Returns the result of `work`, or throws errc::timed_out once `duration` has passed since the start of the await.
template <class T, class Rep, class Period>
    requires std::convertible_to<std::chrono::duration<Rep, Period>, nanoseconds>
deadline_awaiter<T> with_deadline(task<T> work, std::chrono::duration<Rep, Period> duration) noexcept {
    return deadline_awaiter<T>(std::move(work), std::nullopt, saturated(duration));
}

/// As above, but with an absolute time. If that time has passed, the task still starts, and is cancelled in the loop's
/// next turn.
template <class T>
deadline_awaiter<T> with_deadline(task<T> work, monotonic_time deadline) noexcept {
    return deadline_awaiter<T>(std::move(work), deadline, nanoseconds(0));
}

/// For awaitables that are not tasks.
template <detail::fresh_awaitable Awaitable, class Rep, class Period>
    requires std::convertible_to<std::chrono::duration<Rep, Period>, nanoseconds>
auto with_deadline(Awaitable&& work, std::chrono::duration<Rep, Period> duration) {
    return with_deadline(detail::as_task(work), duration);
}

template <detail::fresh_awaitable Awaitable>
auto with_deadline(Awaitable&& work, monotonic_time deadline) {
    return with_deadline(detail::as_task(work), deadline);
}

} // namespace phoenix::net
