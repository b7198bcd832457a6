// Awaits an operation of whichever object a variant holds, without a coroutine frame of its own.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/task.hpp>

#include <coroutine>
#include <memory>
#include <new>
#include <type_traits>
#include <variant>

namespace phoenix::net::detail {

/// `First` and `Second` are tasks, or awaiters that report their failures (failure.hpp).
template <class First, class Second>
class [[nodiscard]] either_awaiter {
public:
    /// `start(object)` returns the operation.
    template <class Variant, class Start>
    either_awaiter(Variant& objects, Start start) : is_first_(objects.index() == 0) {
        if (is_first_) {
            construct<First>(&first_, start, *std::get_if<0>(&objects));
        } else {
            construct<Second>(&second_, start, *std::get_if<1>(&objects));
        }
    }

    either_awaiter(const either_awaiter&) = delete;
    either_awaiter& operator=(const either_awaiter&) = delete;

    ~either_awaiter() { is_first_ ? std::destroy_at(&first_) : std::destroy_at(&second_); }

    [[nodiscard]] bool await_ready() { return is_first_ ? first_.await_ready() : second_.await_ready(); }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        return is_first_ ? first_.await_suspend(awaiting) : second_.await_suspend(awaiting);
    }

    awaited_t<First> await_resume() { return is_first_ ? first_.await_resume() : second_.await_resume(); }

    [[nodiscard]] bool await_failed() const noexcept {
        return is_first_ ? first_.await_failed() : second_.await_failed();
    }

    [[nodiscard]] failure await_failure() {
        return is_first_ ? failure(first_.await_failure()) : failure(second_.await_failure());
    }

private:
    template <class Work>
    using awaiter_for = std::conditional_t<is_task<Work>, owning_awaiter<awaited_t<Work>>, Work>;

    /// Most awaiters cannot be moved, so they are created in their place.
    template <class Work, class Start, class Object>
    static void construct(void* place, Start& start, Object& object) {
        if constexpr (is_task<Work>) {
            Work work = start(object);
            ::new (place) awaiter_for<Work>(work);
        } else {
            ::new (place) Work(start(object));
        }
    }

    union {
        awaiter_for<First> first_;
        awaiter_for<Second> second_;
    };

    const bool is_first_;
};

template <class One, class Other, class Start>
either_awaiter(std::variant<One, Other>&, Start)
    -> either_awaiter<std::invoke_result_t<Start&, One&>, std::invoke_result_t<Start&, Other&>>;

template <class First, class Second>
struct unwrapped<either_awaiter<First, Second>> : unwrapped<First> {};

} // namespace phoenix::net::detail
