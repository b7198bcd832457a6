// The result of every operation that waits for other nodes or for a disk.
//
//   const result<> written = co_await worker->region.set("north");
//   if (written.outcome == outcome::rejected) { ... }      // only then is it always safe to try again
//   if (!written) { std::cerr << to_string(written) << '\n'; }
//
//   const result<std::string> region = co_await worker->region.read();
//   if (region) { std::cout << region.value; }
//
// A read changes nothing, so it is either `ok` or `rejected`. Cancellation, exceptions of the caller's own functions,
// and mistakes of the program, such as a type that is not registered, are thrown instead. So are the refusals of calls
// that do not wait, such as update() without a level. Not every compiler warns if the result of a co_await is dropped.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/replication/error.hpp>

#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace phoenix::replication {

enum class outcome : std::uint8_t {
    ok,          ///< applied once, with every guarantee that was asked for
    unconfirmed, ///< applied once, but a guarantee was not met in time. The change stays: do not repeat it
    rejected,    ///< not applied, and never will be
    unknown,     ///< applied at most once, perhaps later. Repeat it only if that does no harm
};

/// An outcome, and a value of type T unless T is void.
template <class T = void>
struct result;

template <>
struct [[nodiscard("the operation can fail: check its result")]] result<void> {
    replication::outcome outcome = outcome::ok;
    /// The cause, for programs. Set unless the outcome is `ok`.
    std::error_code error = {};
    /// The cause, for people.
    std::string reason = {};

    static result unconfirmed(std::error_code error, std::string reason) {
        return {outcome::unconfirmed, error, std::move(reason)};
    }

    static result rejected(std::error_code error, std::string reason) {
        return {outcome::rejected, error, std::move(reason)};
    }

    static result unknown(std::error_code error, std::string reason) {
        return {outcome::unknown, error, std::move(reason)};
    }

    [[nodiscard]] bool is_ok() const noexcept { return outcome == outcome::ok; }

    explicit operator bool() const noexcept { return is_ok(); }

    /// Throws std::system_error with `error` and `reason`, unless the outcome is `ok`. An exception has no outcome, so
    /// its kind stands in for that: if the change may have been applied, the kind is error_kind::outcome_unknown.
    /// An `error` of another kind is then replaced by errc::interrupted.
    void throw_if_failed() const {
        if (!is_ok()) [[unlikely]] {
            throw_failure();
        }
    }

private:
    [[noreturn]] void throw_failure() const;
};

template <class T>
struct [[nodiscard("the operation can fail: check its result")]] result : result<void> {
    result() = default;

    result(result<void> status, T value = T()) : result<void>(std::move(status)), value(std::move(value)) {}

    static result ok(T value) { return {result<void>(), std::move(value)}; }

    /// Returns the value, or throws like throw_if_failed().
    [[nodiscard]] const T& value_or_throw() const& {
        throw_if_failed();
        return value;
    }

    [[nodiscard]] T value_or_throw() && {
        throw_if_failed();
        return std::move(value);
    }

    /// Each operation documents what the value holds after a failure.
    T value = T();
};

/// Awaits an operation, and calls throw_if_failed() on its result: `co_await or_throw(node.until_durable());`.
[[nodiscard]] net::task<> or_throw(net::task<result<>> operation);

/// Like the function above, and returns the value of the result.
template <class T>
[[nodiscard]] net::task<T> or_throw(net::task<result<T>> operation) {
    result<T> status = co_await std::move(operation);
    co_return std::move(status).value_or_throw();
}

[[nodiscard]] constexpr std::string_view to_string(outcome kind) noexcept {
    constexpr std::string_view names[] = {"ok", "unconfirmed", "rejected", "unknown"};
    return names[static_cast<std::uint8_t>(kind)];
}

/// Returns a line for a log, such as "ok" or "rejected: no leader is known".
[[nodiscard]] inline std::string to_string(const result<>& status) {
    return std::string(to_string(status.outcome)) + (status.reason.empty() ? "" : ": ") + status.reason;
}

} // namespace phoenix::replication
