// Wraps any awaitable in a task, so that functions such as when_any also accept `peer.read_some()` or `sleep_for(1s)`.
// Also has the awaiters with which a task fails without throwing (failure.hpp).
#pragma once

#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/task.hpp>

#include <coroutine>
#include <type_traits>
#include <utility>

namespace phoenix::net::detail {

/// An awaitable temporary that is not a task. Lvalues do not qualify, since they make `T` a reference type.
template <class T>
concept fresh_awaitable =
    !std::is_reference_v<T> && !std::is_const_v<T> && !is_task<T> && plain_awaiter<awaiter_of<T>>;

template <class T>
concept fresh_work = fresh_awaitable<T> || is_task<T>;

template <class T>
using awaited_t = decltype(std::declval<awaiter_of<T>&>().await_resume());

/// An awaiter that follows the protocol of failure.hpp.
template <class T>
concept reports_failure = requires(T& awaiter) { awaiter.await_failed(); };

template <class Work>
class passing_awaiter;

/// Ends the awaiting task with the value or the failure of `work`: `co_return co_await pass_on(work())`. Both must have
/// the same value type.
template <fresh_work Work>
[[nodiscard]] passing_awaiter<Work> pass_on(Work&& work) {
    return passing_awaiter<Work>(work);
}

/// Many awaiters cannot be moved, so the task holds only a reference: `work` must outlive the task.
template <fresh_awaitable Awaitable>
task<awaited_t<Awaitable>> as_task(Awaitable& work) {
    if constexpr (reports_failure<Awaitable>) {
        co_return co_await passing_awaiter<Awaitable>(work);
    } else {
        co_return co_await std::move(work);
    }
}

template <class T>
task<T> as_task(task<T>& work) noexcept {
    return std::move(work);
}

/// A task that refers to temporaries, and must be awaited in the full expression that creates them.
template <class T>
class [[nodiscard]] borrowing {
public:
    explicit borrowing(task<T> work) noexcept : work_(std::move(work)) {}

    borrowing(const borrowing&) = delete;
    borrowing& operator=(const borrowing&) = delete;

    [[nodiscard]] auto operator co_await() && noexcept { return std::move(work_).operator co_await(); }

    [[nodiscard]] task<T> release() noexcept { return std::move(work_); }

private:
    task<T> work_;
};

template <class T>
task<T> as_task(borrowing<T>& work) noexcept {
    return work.release();
}

/// An awaiter that owns its task.
template <class T>
class owning_awaiter : public task<T>::awaiter {
public:
    template <fresh_work Work>
    explicit owning_awaiter(Work& work) : owning_awaiter(detail::as_task(work)) {}

private:
    explicit owning_awaiter(task<T>&& work) noexcept
        : task<T>::awaiter(std::move(work).operator co_await()), work_(std::move(work)) {}

    task<T> work_;
};

/// An awaiter that reports the failure of `Work`, and is constructed from a `Work&`.
template <class Work>
using reporting_awaiter = std::conditional_t<reports_failure<Work>, Work&, owning_awaiter<awaited_t<Work>>>;

template <class Work>
class passing_awaiter {
public:
    using value_type = awaited_t<Work>;

    explicit passing_awaiter(Work& work) : awaiter_(work) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        promise_ = &awaiting.promise();
        return !awaiter_.await_ready() && suspend_on(awaiter_, awaiting);
    }

    auto await_resume() {
        if (awaiter_.await_failed()) [[unlikely]] {
            pass_failure();
        } else if constexpr (std::is_void_v<value_type>) {
            awaiter_.await_resume();
        } else {
            promise_->return_value(awaiter_.await_resume());
        }
        if constexpr (!std::is_void_v<value_type>) {
            return outcome_is_set();
        }
    }

private:
    void pass_failure() {
        if constexpr (std::is_same_v<decltype(awaiter_.await_failure()), failure>) {
            promise_->result().set_error(to_exception(awaiter_.await_failure(), promise_->current_strand()));
        } else {
            promise_->result().set_error(awaiter_.await_failure());
        }
    }

    reporting_awaiter<Work> awaiter_;
    promise<value_type>* promise_ = nullptr;
};

template <class Work>
struct unwrapped<passing_awaiter<Work>> : unwrapped<Work> {};

/// Ends the awaiting task<void> with a failure: `co_return co_await fail_with(reason)`. Never suspends.
class [[nodiscard]] fail_with {
public:
    explicit fail_with(failure reason) noexcept : reason_(std::move(reason)) {}

    /// Takes the arguments of a failure.
    template <class Text>
    fail_with(std::error_code code, const Text& what) : reason_(code, what) {}

    [[nodiscard]] bool await_ready() const noexcept { return false; }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) const noexcept {
        promise<void>& failed = awaiting.promise();
        failed.result().set_error(to_exception(reason_, failed.current_strand()));
        return false;
    }

    void await_resume() const noexcept {}

private:
    failure reason_;
};

} // namespace phoenix::net::detail
