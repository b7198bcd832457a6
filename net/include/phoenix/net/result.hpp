// Expected failures as values: a timeout, a reset or a refused connection, without the cost of an exception.
//
//   const auto data = co_await as_result(with_deadline(peer.read_some(), 1s));
//   if (data) {
//       use(*data);
//   } else if (data.error() == errc::timed_out) {
//       co_await peer.write("still there?\n");
//   } else {
//       co_return; // a reset, or errc::canceled
//   }
//
// as_result() takes any task, and anything else that a task can await. It turns std::system_error into a value, and
// lets other exceptions pass. The library's own operations then throw nothing, not even internally.
//
// A cancellation is a value too: errc::canceled. Every later wait of a cancelled task fails at once, so a loop that
// retries must end on that error.
#pragma once

#include <phoenix/net/detail/as_task.hpp>
#include <phoenix/net/detail/failure.hpp>
#include <phoenix/net/error.hpp>

#include <coroutine>
#include <exception>
#include <memory>
#include <system_error>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::net {

template <class T = void>
class result;

namespace detail {

template <class Work>
class result_awaiter;

/// Returns the failure with its text, for a task that ends with it. Precondition: `failed` has no value.
template <class T>
[[nodiscard]] failure failure_of(const result<T>& failed) noexcept {
    PHOENIX_ASSERT(!failed.has_value(), "only a result without a value has a failure");
    return *std::get_if<1>(&failed.state_);
}

} // namespace detail

/// A value or an error code, like std::expected<T, std::error_code>. `T` may be void or a reference.
template <class T>
class [[nodiscard("a result may be an error: test it, or await without as_result")]] result {
public:
    using value_type = T;
    using error_type = std::error_code;

    [[nodiscard]] bool has_value() const noexcept { return state_.index() == 0; }

    explicit operator bool() const noexcept { return has_value(); }

    /// Returns the error, or an empty code if there is a value.
    [[nodiscard]] std::error_code error() const noexcept {
        return has_value() ? std::error_code() : std::get_if<1>(&state_)->code();
    }

    /// Returns the value. Without one, throws the std::system_error that a plain co_await would have thrown.
    decltype(auto) value() & { return value_of(*this); }

    decltype(auto) value() const& { return value_of(*this); }

    T value() && {
        if constexpr (std::is_void_v<T>) {
            value_of(*this);
        } else {
            return static_cast<T&&>(value_of(*this));
        }
    }

    /// The same as value().
    decltype(auto) operator*() & { return value(); }

    decltype(auto) operator*() const& { return value(); }

    T operator*() && { return std::move(*this).value(); }

    auto* operator->() { return std::addressof(value()); }

    auto* operator->() const { return std::addressof(value()); }

    template <class Other>
    [[nodiscard]] std::remove_cvref_t<T> value_or(Other&& other) const& {
        return has_value() ? value() : static_cast<std::remove_cvref_t<T>>(std::forward<Other>(other));
    }

    template <class Other>
    [[nodiscard]] std::remove_cvref_t<T> value_or(Other&& other) && {
        return has_value() ? std::move(*this).value()
                           : static_cast<std::remove_cvref_t<T>>(std::forward<Other>(other));
    }

private:
    template <class Work>
    friend class detail::result_awaiter;
    friend detail::failure detail::failure_of<>(const result& failed) noexcept;

    template <class... Args>
    explicit result(std::in_place_t, Args&&... args)
        : state_(std::in_place_index<0>, std::forward<Args>(args)...) {}

    explicit result(detail::failure reason) : state_(std::in_place_index<1>, std::move(reason)) {
        if (!error()) {
            std::get_if<1>(&state_)->raise();
        }
    }

    template <class Result>
    static decltype(auto) value_of(Result& from) {
        if (!from.has_value()) [[unlikely]] {
            std::get_if<1>(&from.state_)->raise();
        }
        if constexpr (std::is_reference_v<T>) {
            return **std::get_if<0>(&from.state_);
        } else if constexpr (!std::is_void_v<T>) {
            return *std::get_if<0>(&from.state_);
        }
    }

    std::variant<detail::stored<T>, detail::failure> state_;
};

namespace detail {

template <class Work>
class [[nodiscard]] result_awaiter {
public:
    using value_type = awaited_t<Work>;

    explicit result_awaiter(Work& work) : awaiter_(work) {}

    [[nodiscard]] bool await_ready() { return awaiter_.await_ready(); }

    template <task_promise Promise>
    [[nodiscard]] bool await_suspend(std::coroutine_handle<Promise> awaiting) {
        return suspend_on(awaiter_, awaiting);
    }

    result<value_type> await_resume() {
        if (awaiter_.await_failed()) [[unlikely]] {
            return result<value_type>(failure(awaiter_.await_failure()));
        }
        try {
            if constexpr (std::is_void_v<value_type>) {
                awaiter_.await_resume();
                return result<value_type>(std::in_place);
            } else if constexpr (std::is_reference_v<value_type>) {
                auto&& value = awaiter_.await_resume();
                return result<value_type>(std::in_place, std::addressof(value));
            } else {
                return result<value_type>(std::in_place, awaiter_.await_resume());
            }
        } catch (const std::system_error&) {
            // A rare failure after the wait, such as that of setting the options of an accepted connection.
            return result<value_type>(failure(std::current_exception()));
        }
    }

private:
    reporting_awaiter<Work> awaiter_;
};

template <class Work>
struct unwrapped<result_awaiter<Work>> : unwrapped<Work> {};

} // namespace detail

/// Awaits `work`, and returns a result<T>. An awaitable that is not a task must be created in the same expression.
/// Write as_result around with_deadline, not inside it: inside, a timeout appears as errc::canceled.
template <detail::fresh_work Work>
detail::result_awaiter<Work> as_result(Work&& work) {
    return detail::result_awaiter<Work>(work);
}

} // namespace phoenix::net
