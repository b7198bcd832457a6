// Runs a coroutine, and gives it a scope in which to spawn child tasks. See scope.hpp.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/branch.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>

#include <exception>
#include <functional>
#include <optional>
#include <type_traits>
#include <utility>

namespace phoenix::net {

namespace detail {

template <class T, class Start>
task<T> run_with_scope(Start start) {
    loop& here = co_await this_loop();
    scope children(here);
    std::optional<branch_awaiter<T>> begun;
    std::exception_ptr never_began;
    try {
        begun.emplace(start(children), here);
    } catch (...) {
        // A body that is not a coroutine may spawn children and then throw instead of returning a task.
        never_began = std::current_exception();
    }
    if (never_began) {
        children.cancel();
        co_await children.drain();
        std::rethrow_exception(never_began);
    }
    branch_awaiter<T>& running = *begun;
    children.set_body(&running.own_strand());
    co_await running;
    children.set_body(nullptr);
    std::exception_ptr first_failure = children.take_failure();
    children.cancel();
    co_await children.drain();
    if (!first_failure) {
        first_failure = running.result().has_value() ? children.take_failure() : running.result().error();
    }
    if (first_failure) [[unlikely]] {
        if constexpr (std::is_void_v<T>) {
            co_return co_await fail_with(failure(std::move(first_failure)));
        } else {
            co_return failure(std::move(first_failure));
        }
    }
    co_return running.result().take();
}

} // namespace detail

/// Runs `body(children, args...)`, then cancels the remaining children and waits for them. Returns the body's result,
/// or throws the first exception of the body or a child. Takes arguments by value; use std::ref for references.
template <class Body, class... Args>
auto with_scope(Body body, Args... args) -> std::invoke_result_t<Body&, scope&, Args...> {
    // The closure is needed: an earlier form of this function made g++ 14 to 16 end with an internal error.
    return detail::run_with_scope<typename std::invoke_result_t<Body&, scope&, Args...>::value_type>(
        [body = std::move(body), ... args = std::move(args)](scope& children) mutable {
            return std::invoke(body, children, std::move(args)...);
        });
}

} // namespace phoenix::net
