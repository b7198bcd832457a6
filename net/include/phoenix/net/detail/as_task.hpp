// Wraps any awaitable in a task, so that functions such as when_any also accept `peer.read_some()` or `sleep_for(1s)`.
#pragma once

#include <phoenix/net/task.hpp>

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

/// Many awaiters cannot be moved, so the task holds only a reference: `work` must outlive the task.
template <fresh_awaitable Awaitable>
task<awaited_t<Awaitable>> as_task(Awaitable& work) {
    co_return co_await std::move(work);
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

} // namespace phoenix::net::detail
