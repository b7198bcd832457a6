// A time limit whose expiry is a result, not an error.
#pragma once

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/result.hpp>

#include <optional>

namespace resp {

/// Like net::with_deadline(), but returns nothing after a timeout.
template <class T>
[[nodiscard]] phoenix::net::task<std::optional<T>> try_within(phoenix::net::task<T> work,
                                                              phoenix::net::nanoseconds timeout) {
    auto ended = co_await phoenix::net::as_result(phoenix::net::with_deadline(std::move(work), timeout));
    if (ended.error() != phoenix::net::errc::timed_out) {
        co_return std::optional<T>(std::in_place, std::move(ended).value());
    }
    co_return std::nullopt;
}

/// For awaitables that are not tasks. `work` must be created and awaited in one expression.
template <phoenix::net::detail::fresh_awaitable Awaitable>
[[nodiscard]] auto try_within(Awaitable&& work, phoenix::net::nanoseconds timeout) {
    return try_within(phoenix::net::detail::as_task(work), timeout);
}

} // namespace resp
