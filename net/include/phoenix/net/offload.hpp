// Runs blocking work on a worker thread, while the loop continues with its other tasks.
//
//   task<bool> is_right_password(std::string password, std::string hash) {
//       co_return co_await offload([&] { return slow_hash(password) == hash; });
//   }
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/task.hpp>

#include <concepts>
#include <exception>
#include <functional>
#include <stop_token>
#include <type_traits>
#include <utility>

namespace phoenix::net {

namespace detail {

template <class Function>
concept takes_stop_token = std::invocable<Function&, std::stop_token>;

template <class Function>
auto invoke_with_token(Function& function, std::stop_token token) {
    if constexpr (takes_stop_token<Function>) {
        return std::invoke(function, std::move(token));
    } else {
        return std::invoke(function);
    }
}

template <class Function>
using offload_result = decltype(detail::invoke_with_token(std::declval<Function&>(), std::stop_token()));

/// `work` must not throw. Its token is empty without `needs_token`, which saves an allocation. Returns the reason
/// why `work` was not called, or an empty code.
task<std::error_code> call_on_worker(std::function<void(std::stop_token)> work, bool needs_token);

} // namespace detail

/// Calls `function()` on a worker thread, and returns its result by value or rethrows its exception. The task continues
/// on its loop, and `function` is destroyed there. The function must not use the loop or its objects, except through
/// loop::post(). At most loop_options::offload_threads calls run at a time; the others wait in order.
///
/// If the task is stopped before the call has begun, the function is never called, and the await throws errc::canceled.
/// Otherwise, the await lasts until the function has returned, so the function may refer to the caller's local
/// variables. A function that takes a std::stop_token gets one that the stop triggers, on the loop's thread.
///
/// Throws errc::no_thread if there is no worker thread and none can be started. The simulator has no threads: it calls
/// the function itself, after a random delay.
template <class Function>
task<detail::offload_result<Function>> offload(Function function) {
    detail::outcome<detail::offload_result<Function>> returned;
    const auto work = [&function, &returned](std::stop_token token) noexcept {
        try {
            if constexpr (std::is_void_v<detail::offload_result<Function>>) {
                detail::invoke_with_token(function, std::move(token));
            } else {
                returned.set_value(detail::invoke_with_token(function, std::move(token)));
            }
        } catch (...) {
            returned.set_error(std::current_exception());
        }
    };
    const std::error_code refusal = co_await detail::call_on_worker(work, detail::takes_stop_token<Function>);
    if (refusal) [[unlikely]] {
        if constexpr (std::is_void_v<detail::offload_result<Function>>) {
            co_return co_await detail::fail_with(refusal, "offload");
        } else {
            co_return detail::failure(refusal, "offload");
        }
    }
    co_return returned.take();
}

} // namespace phoenix::net
