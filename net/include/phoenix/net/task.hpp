// task<T>: a lazy coroutine that can be awaited once.
//
//   task<std::size_t> count_bytes(stream& s) {
//       std::size_t total = 0;
//       for (;;) {
//           const auto data = co_await s.read_some();
//           if (data.empty()) { co_return total; }
//           total += data.size();
//       }
//   }
//
// A task starts only when it is awaited or when a loop or scope runs it. The awaiter gets its result or exception.
//
// If a task ends without suspending, its awaiter does not suspend either. So a `for` statement that awaits many such
// tasks uses constant stack space at any optimization level. The stack grows only with the depth of nested awaits.
//
// A task may also await work of another library, such as a thread pool. Whichever thread ends that work, the task
// continues on its own loop. A stop cannot cancel such a wait, unless it is an Asio operation (asio/bridge.hpp).
#pragma once

#include <phoenix/net/detail/coroutine_record.hpp>
#include <phoenix/net/detail/foreign_awaiter.hpp>
#include <phoenix/net/detail/frame_pool.hpp>
#include <phoenix/net/detail/strand.hpp>

#include <concepts>
#include <coroutine>
#include <exception>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::net {

template <class T = void>
class task;

namespace detail {

template <class T>
inline constexpr bool is_task = false;
template <class T>
inline constexpr bool is_task<task<T>> = true;

/// The type that loop::dump_tasks() shows for an awaitable. Adaptors such as as_result() show what they wrap.
template <class T>
struct unwrapped {
    using type = T;
};

class failure;

/// Returns the exception that `reason` stands for, without throwing it (failure.hpp).
[[nodiscard]] std::exception_ptr to_exception(const failure& reason, const strand& failed) noexcept;

/// std::rethrow_exception, out of line. Otherwise, each await of a task would contain code to copy and release `error`.
[[noreturn]] void rethrow(const std::exception_ptr& error);

/// The operand of co_return in a task whose outcome is already set.
struct outcome_is_set {
    explicit outcome_is_set() = default;
};

/// A callback that runs when a task ends. Used for tasks that no coroutine awaits, such as the children of a scope.
class completion {
public:
    using function = void (*)(completion&) noexcept;

    constexpr explicit completion(function done) noexcept : done_(done) {}

    completion(const completion&) = delete;
    completion& operator=(const completion&) = delete;

    void done() noexcept { done_(*this); }

    /// Called when the task has its result, but is still waiting for other tasks to end. Used by when_any.
    void decided() noexcept;

protected:
    ~completion() = default;

private:
    function done_;
};

class promise_base {
public:
    struct final_awaiter {
        [[nodiscard]] bool await_ready() const noexcept { return false; }

        template <task_promise Promise>
        void await_suspend(std::coroutine_handle<Promise> ended) const noexcept {
            // resume() and done() may destroy this frame, so the frame must not be used afterwards.
            promise_base& self = ended.promise();
            self.strand_->innermost_ = self.record_.caller;
            if (self.parent_) {
                self.parent_.resume();
            } else if (self.completion_ != nullptr) {
                self.completion_->done();
            }
        }

        void await_resume() const noexcept {}
    };

    static void* operator new(std::size_t bytes) { return frame_allocate(bytes); }

    static void operator delete(void* frame, std::size_t bytes) noexcept { frame_deallocate(frame, bytes); }

    [[nodiscard]] std::suspend_always initial_suspend(const char* function = __builtin_FUNCTION(),
                                                      const char* file = __builtin_FILE()) noexcept {
        record_.function = function;
        record_.file = file;
        return {};
    }

    [[nodiscard]] final_awaiter final_suspend() const noexcept { return {}; }

    template <class T>
    [[nodiscard, gnu::always_inline]] decltype(auto) await_transform(T&& work, int line = __builtin_LINE()) {
        record_.line = line;
        if constexpr (!is_task<T>) {
            record_.awaited = signature_with<typename unwrapped<std::remove_cvref_t<T>>::type>();
        }
        if constexpr (foreign_awaitable<T>) {
            return foreign_awaiter<T>(std::forward<T>(work));
        } else {
            static_assert(plain_awaiter<T> || has_awaiter<T> || has_free_awaiter<T>,
                          "a task cannot await this type. If its operator co_await is in another namespace "
                          "than the type, write: co_await operator co_await(work)");
            return std::forward<T>(work);
        }
    }

    [[nodiscard]] strand& current_strand() const noexcept { return *strand_; }

    void run_on(strand& target) noexcept {
        strand_ = &target;
        record_.caller = std::exchange(target.innermost_, &record_);
    }

    [[nodiscard]] bool was_started() const noexcept { return strand_ != nullptr; }

    void resume_at_end(std::coroutine_handle<> parent) noexcept { parent_ = parent; }

    void tell_at_end(completion& target) noexcept {
        // If the result was announced earlier, announce_result() has left a marker in completion_.
        if (std::exchange(completion_, &target) != nullptr) [[unlikely]] {
            target.decided();
        }
    }

    /// Tells an enclosing when_any that this coroutine has its result, although it still waits for other tasks.
    void announce_result() noexcept;

private:
    std::coroutine_handle<> parent_;
    completion* completion_ = nullptr;
    strand* strand_ = nullptr;
    coroutine_record record_;
};

/// The type that stores a result of type `T`: std::monostate for `void`, a pointer for a reference, otherwise `T`.
template <class T>
using stored = std::conditional_t<
    std::is_void_v<T>, std::monostate,
    std::conditional_t<std::is_reference_v<T>, std::add_pointer_t<std::remove_reference_t<T>>, T>>;

template <class T>
class outcome {
public:
    template <class... Args>
    void set_value(Args&&... args) {
        state_.template emplace<1>(std::forward<Args>(args)...);
    }

    void set_error(std::exception_ptr error) noexcept { state_.template emplace<2>(std::move(error)); }

    [[nodiscard]] bool has_value() const noexcept { return state_.index() == 1; }

    [[nodiscard]] std::exception_ptr error() const noexcept {
        const auto* found = std::get_if<2>(&state_);
        return found != nullptr ? *found : nullptr;
    }

    /// Moves the value out, or throws the exception of the task. Precondition: the task has ended.
    T take() {
        if (state_.index() == 2) [[unlikely]] {
            rethrow(*std::get_if<2>(&state_));
        }
        PHOENIX_ASSERT(state_.index() == 1, "the result of a task is taken after its end", state_.index());
        if constexpr (std::is_void_v<T>) {
            return;
        } else if constexpr (std::is_reference_v<T>) {
            return static_cast<T>(**std::get_if<1>(&state_));
        } else {
            return std::move(*std::get_if<1>(&state_));
        }
    }

private:
    std::variant<std::monostate, stored<T>, std::exception_ptr> state_;
};

template <>
class outcome<void> {
public:
    void set_value() noexcept {}

    void set_error(std::exception_ptr error) noexcept { error_ = std::move(error); }

    [[nodiscard]] bool has_value() const noexcept { return error_ == nullptr; }

    [[nodiscard]] std::exception_ptr error() const noexcept { return error_; }

    void take() {
        if (error_) [[unlikely]] {
            rethrow(error_);
        }
    }

private:
    std::exception_ptr error_;
};

template <class T>
class promise : public promise_base {
public:
    task<T> get_return_object() noexcept;

    template <class Value>
        requires std::convertible_to<Value&&, T>
    void return_value(Value&& value) {
        if constexpr (std::is_reference_v<T>) {
            outcome_.set_value(std::addressof(value));
        } else {
            outcome_.set_value(std::forward<Value>(value));
        }
    }

    void return_value(failure&& reason) noexcept {
        outcome_.set_error(to_exception(reason, current_strand()));
    }

    void return_value(outcome_is_set) noexcept {}

    void unhandled_exception() noexcept { outcome_.set_error(std::current_exception()); }

    [[nodiscard]] outcome<T>& result() noexcept { return outcome_; }

private:
    outcome<T> outcome_;
};

template <>
class promise<void> : public promise_base {
public:
    task<void> get_return_object() noexcept;

    void return_void() noexcept {}

    void unhandled_exception() noexcept { outcome_.set_error(std::current_exception()); }

    [[nodiscard]] outcome<void>& result() noexcept { return outcome_; }

private:
    outcome<void> outcome_;
};

} // namespace detail

template <class T>
class [[nodiscard("a task does nothing until it is awaited: write co_await before the call")]] task {
public:
    using promise_type = detail::promise<T>;
    using value_type = T;

    task(task&& other) noexcept : frame_(std::exchange(other.frame_, nullptr)) {}

    task& operator=(task&& other) noexcept {
        if (this != &other) {
            reset();
            frame_ = std::exchange(other.frame_, nullptr);
        }
        return *this;
    }

    ~task() { reset(); }

    class awaiter {
    public:
        explicit awaiter(std::coroutine_handle<promise_type> child) noexcept : child_(child) {}

        [[nodiscard]] bool await_ready() const noexcept { return false; }

        template <task_promise Promise>
        bool await_suspend(std::coroutine_handle<Promise> parent) {
            promise_type& child = child_.promise();
            child.run_on(parent.promise().current_strand());
            child_.resume();
            if (child_.done()) {
                return false;
            }
            child.resume_at_end(parent);
            return true;
        }

        T await_resume() { return child_.promise().result().take(); }

        [[nodiscard]] bool await_failed() const noexcept { return !child_.promise().result().has_value(); }

        [[nodiscard]] std::exception_ptr await_failure() const noexcept {
            return child_.promise().result().error();
        }

    private:
        std::coroutine_handle<promise_type> child_;
    };

    [[nodiscard]] awaiter operator co_await() && noexcept {
        PHOENIX_ASSERT(frame_ && !frame_.promise().was_started(),
                       "a task is awaited once, and not after it was moved from");
        return awaiter(frame_);
    }

    awaiter operator co_await() & {
        static_assert(false, "await a task where it is created, as in `co_await work()`, or a named one as "
                             "`co_await std::move(t)`: it can be awaited only once");
        return std::move(*this).operator co_await();
    }

    template <std::same_as<T> Result>
    operator Result() && {
        static_assert(false, "a task is not its result: write co_await before the call");
        return std::move(*this).operator co_await().await_resume();
    }

    [[nodiscard]] std::coroutine_handle<promise_type> release() noexcept {
        return std::exchange(frame_, nullptr);
    }

private:
    friend promise_type;

    explicit task(std::coroutine_handle<promise_type> frame) noexcept : frame_(frame) {}

    void reset() noexcept {
        if (frame_) {
            std::exchange(frame_, nullptr).destroy();
        }
    }

    std::coroutine_handle<promise_type> frame_;
};

namespace detail {

template <class T>
task<T> promise<T>::get_return_object() noexcept {
    return task<T>(std::coroutine_handle<promise>::from_promise(*this));
}

inline task<void> promise<void>::get_return_object() noexcept {
    return task<void>(std::coroutine_handle<promise>::from_promise(*this));
}

} // namespace detail
} // namespace phoenix::net
