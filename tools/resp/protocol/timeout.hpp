// A time limit whose expiry is a result, not an error.
#pragma once

#include <phoenix/net/deadline.hpp>

#include <optional>

namespace resp {

/// Like net::with_deadline(), but returns nothing after a timeout.
template <class T>
[[nodiscard]] phoenix::net::task<std::optional<T>> try_within(phoenix::net::task<T> work,
                                                              phoenix::net::nanoseconds timeout) {
    try {
        T result = co_await phoenix::net::with_deadline(std::move(work), timeout);
        co_return std::optional<T>(std::in_place, std::move(result));
    } catch (const std::system_error& e) {
        if (e.code() != phoenix::net::errc::timed_out) {
            throw;
        }
    }
    co_return std::nullopt;
}

/// For awaitables that are not tasks. `work` must be created and awaited in one expression.
template <phoenix::net::detail::fresh_awaitable Awaitable>
[[nodiscard]] auto try_within(Awaitable&& work, phoenix::net::nanoseconds timeout) {
    return try_within(phoenix::net::detail::as_task(work), timeout);
}

} // namespace resp
