// Keeps a task on its loop when it awaits work of another library, which may end on any thread.
//
// A foreign awaiter never gets the handle of the task. It gets that of a relay, an empty coroutine whose end queues the
// task on its loop. Phoenix's own awaiters accept only a task_promise (strand.hpp), and need no relay.
#pragma once

#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/detail/run_queue.hpp>
#include <phoenix/net/detail/strand.hpp>

#include <coroutine>
#include <type_traits>
#include <utility>

namespace phoenix::net::detail {

class relay : private runnable {
public:
    class promise;
    using handle = std::coroutine_handle<promise>;

    struct coroutine {
        using promise_type = promise;
        handle frame;
    };

    class promise {
    public:
        promise() = default;
        /// Queues the task, whether the relay was resumed or destroyed.
        ~promise();

        static void* operator new(std::size_t bytes) { return frame_allocate(bytes); }

        static void operator delete(void* frame, std::size_t bytes) noexcept {
            frame_deallocate(frame, bytes);
        }

        [[nodiscard]] coroutine get_return_object() noexcept { return {handle::from_promise(*this)}; }

        [[nodiscard]] std::suspend_always initial_suspend() const noexcept { return {}; }

        [[nodiscard]] std::suspend_never final_suspend() const noexcept { return {}; }

        void return_void() noexcept { owner_->was_dropped_ = false; }

        void unhandled_exception() noexcept {}

        [[nodiscard]] strand& current_strand() const noexcept { return *owner_->strand_; }

    private:
        friend relay;

        relay* owner_ = nullptr;
    };

    relay() noexcept : runnable(&resume) {}

    /// Returns a handle that any thread may resume or destroy. Afterwards, the loop of `waiter` resumes `task`.
    [[nodiscard]] handle open(strand& waiter, std::coroutine_handle<> task);

    /// Takes back the handle, if the task does not suspend after all.
    void close(handle unused) noexcept;

    /// Throws errc::canceled if the handle was destroyed instead of resumed.
    void throw_if_dropped() const;

private:
    static void resume(runnable& item) noexcept;

    strand* strand_ = nullptr;
    std::coroutine_handle<> task_;
    bool was_dropped_ = false;
};

template <class T>
concept has_awaiter = requires(T&& work) { std::forward<T>(work).operator co_await(); };

template <class T>
concept has_free_awaiter = requires(T&& work) { operator co_await(std::forward<T>(work)); };

template <class T>
concept plain_awaiter = requires(T& awaiter) {
    awaiter.await_ready();
    awaiter.await_resume();
};

/// Returns the result of operator co_await, or else a reference to `work`.
template <class T>
decltype(auto) get_awaiter(T&& work) {
    if constexpr (has_awaiter<T>) {
        return std::forward<T>(work).operator co_await();
    } else if constexpr (has_free_awaiter<T>) {
        return operator co_await(std::forward<T>(work));
    } else {
        return static_cast<T&>(work);
    }
}

template <class T>
using awaiter_of = decltype(detail::get_awaiter(std::declval<T>()));

template <class T>
concept foreign_awaitable = requires(awaiter_of<T>& awaiter) { awaiter.await_suspend(relay::handle()); };

/// Calls any of the three forms of await_suspend. Returns false if the coroutine is to continue at once.
template <class Awaiter, class Handle>
[[nodiscard, gnu::always_inline]] inline bool suspend_on(Awaiter& awaiter, Handle handle) {
    using result = decltype(awaiter.await_suspend(Handle()));
    if constexpr (std::is_same_v<result, bool>) {
        return awaiter.await_suspend(Handle(handle));
    } else if constexpr (std::is_void_v<result>) {
        awaiter.await_suspend(Handle(handle));
    } else {
        const std::coroutine_handle<> next = awaiter.await_suspend(Handle(handle));
        if (next == handle) {
            return false;
        }
        next.resume();
    }
    return true;
}

template <class T>
class foreign_awaiter {
public:
    explicit foreign_awaiter(T&& work) : awaiter_(detail::get_awaiter(std::forward<T>(work))) {}

    [[nodiscard]] bool await_ready() { return static_cast<bool>(awaiter_.await_ready()); }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        const relay::handle handle = relay_.open(awaiting.promise().current_strand(), awaiting);
        try {
            if (suspend_on(awaiter_, handle)) {
                return true;
            }
        } catch (...) {
            relay_.close(handle);
            throw;
        }
        relay_.close(handle);
        return false;
    }

    decltype(auto) await_resume() {
        relay_.throw_if_dropped();
        return awaiter_.await_resume();
    }

private:
    awaiter_of<T> awaiter_;
    relay relay_;
};

} // namespace phoenix::net::detail
