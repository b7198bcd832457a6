// A scope owns child tasks. They all end before the scope does.
//
//   task<> both(scope& children, listener& door, listener& admin) {
//       children.spawn(serve(door, echo));
//       children.spawn(serve(admin, answer));
//       co_await children.join();
//   }
//   co_await with_scope(both, std::ref(door), std::ref(admin));
//
// `with_scope(body, args...)` (with_scope.hpp) runs `body(scope, args...)`. When the body ends, the remaining children
// are cancelled and awaited. To let them finish instead, end the body with `co_await children.join();`.
//
// If a child throws, its siblings and the body are cancelled, and with_scope throws the first exception. The scope
// stays cancelled, even if the body catches the exception from join(). To keep the failure of a task, such as a client
// handler, from stopping other tasks, catch its exceptions or start it with serve() or loop::spawn.
//
// If a scope is a member of an object, `co_await children.close()` before the object is destroyed.
//
// Children start in the order of spawning, but not before spawn() returns. Use a scope only on the loop's thread.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/task.hpp>

#include <concepts>
#include <cstddef>
#include <exception>
#include <utility>

namespace phoenix::net {

class loop;

class scope {
public:
    explicit scope(loop& owner) noexcept : loop_(owner) {}

    scope(const scope&) = delete;
    scope& operator=(const scope&) = delete;

    ~scope() {
        PHOENIX_ASSERT(empty(), "a scope was destroyed with running children: co_await close() first");
    }

    /// Starts `work` as a child. If the scope was cancelled, the child's first wait throws errc::canceled.
    void spawn(task<> work);

    template <class F>
        requires(!std::convertible_to<F, task<>>)
    void spawn(F&&) {
        static_assert(detail::is_task<F>,
                      "spawn takes a task<>: call a lambda, as in spawn(f()), or move a named task, as in "
                      "spawn(std::move(t))");
        static_assert(!detail::is_task<F>, "spawn takes a task<>: the result of this task would be lost");
    }

    /// Cancels all children, including those that are spawned later. Does not wait for their end.
    void cancel() noexcept;

    [[nodiscard]] bool is_cancelled() const noexcept { return cancelled_; }

    [[nodiscard]] bool empty() const noexcept { return size_ == 0; }

    [[nodiscard]] std::size_t size() const noexcept { return size_; }

    class join_awaiter;

    /// Waits until all children have ended, then throws the exception of the first one that failed, if any.
    /// If the waiting coroutine is cancelled, so are the children. The wait still lasts until they have
    /// ended, and does not throw errc::canceled. One coroutine at a time may wait.
    [[nodiscard]] join_awaiter join() noexcept;

    /// Cancels all children, then waits like join().
    [[nodiscard]] join_awaiter close() noexcept;

    /// Like join(), but does not throw. See take_failure().
    [[nodiscard]] join_awaiter drain() noexcept;

    /// Returns and removes the exception of the first child that failed, or returns null.
    [[nodiscard]] std::exception_ptr take_failure() noexcept { return std::exchange(failure_, nullptr); }

    /// Sets the strand that is stopped when a child fails; may be null. Used only by with_scope(), for its body.
    void set_body(strand* body) noexcept { body_ = body; }

private:
    friend class loop;

    // Leaks the tasks without ending them. Called in a forked child, where the tasks belong to the parent process.
    void abandon() noexcept {
        first_ = nullptr;
        size_ = 0;
    }

    class child;

    void child_ended(child& ended) noexcept;

    loop& loop_;
    child* first_ = nullptr;
    std::size_t size_ = 0;
    std::exception_ptr failure_;
    strand* body_ = nullptr;
    join_awaiter* joiner_ = nullptr;
    bool cancelled_ = false;
    // True for the scope of loop::spawn, which logs failures instead of keeping them.
    bool is_root_ = false;
};

class scope::join_awaiter : private waitable, private runnable {
public:
    join_awaiter(scope& target, bool throws) noexcept
        : waitable(&stop), runnable(&resume), target_(target), throws_(throws) {}

    [[nodiscard]] bool await_ready() const noexcept { return target_.empty(); }

    template <task_promise Promise>
    void await_suspend(std::coroutine_handle<Promise> waiter) noexcept {
        waiter_ = waiter;
        suspend(waiter.promise().current_strand());
    }

    void await_resume();

    [[nodiscard]] bool await_failed() const noexcept { return throws_ && target_.failure_ != nullptr; }

    [[nodiscard]] std::exception_ptr await_failure() noexcept { return target_.take_failure(); }

private:
    friend class scope;

    void suspend(strand& waiting) noexcept;
    static void stop(waitable& self) noexcept;
    static void resume(runnable& self) noexcept;

    scope& target_;
    strand* waiting_ = nullptr;
    std::coroutine_handle<> waiter_;
    const bool throws_;
};

inline scope::join_awaiter scope::join() noexcept {
    return join_awaiter(*this, true);
}

inline scope::join_awaiter scope::close() noexcept {
    cancel();
    return join_awaiter(*this, true);
}

inline scope::join_awaiter scope::drain() noexcept {
    return join_awaiter(*this, false);
}

} // namespace phoenix::net
