// A failure that has not been thrown. Throwing and catching take about 18,000 instructions, several times as many as a
// round trip on a socket, so the library throws only where a plain co_await demands it.
//
// An awaiter reports its failure with two more functions:
//
//   bool await_failed() const noexcept;   // true if await_resume() would throw
//   failure await_failure();              // its exception; may also return a std::exception_ptr
//
// After the wait, the caller calls exactly one of await_resume() and, if await_failed() is true, await_failure(). So
// await_failure() must release whatever await_resume() releases before it throws. An awaiter without these functions
// works everywhere too, at the price of an exception.
//
// A task ends with a failure as follows (detail/as_task.hpp). Its awaiter sees no difference from an exception.
//
//   co_return failure(errc::closed, "read");                        // in a task<T>
//   co_return co_await fail_with(errc::closed, "flush");            // in a task<void>, which cannot return anything
//   co_return co_await pass_on(peer.read_some());                   // ends with the value or the failure of an await
//
//   auto data = co_await as_result(peer.read_some());          // result.hpp
//   if (!data) { co_return failure_of(data); }
#pragma once

#include <phoenix/net/error.hpp>

#include <exception>
#include <string>
#include <system_error>
#include <utility>

namespace phoenix::net {
class strand;
}

namespace phoenix::net::detail {

class failure {
public:
    /// Stands for throw_error(code, what). `what` must be a string literal.
    failure(std::error_code code, const char* what) noexcept : code_(code), what_(what) {}

    /// As above, for a text that is computed. Allocates memory.
    failure(std::error_code code, const std::string& what);

    /// Stands for std::rethrow_exception(error). Precondition: `error` is not null.
    explicit failure(std::exception_ptr error) noexcept;

    /// Empty for an exception that is not a std::system_error.
    [[nodiscard]] std::error_code code() const noexcept { return code_; }

    [[noreturn]] void raise() const;

private:
    friend std::exception_ptr to_exception(const failure& reason, const strand& failed) noexcept;

    std::error_code code_;
    // At least one of these two is not null.
    const char* what_ = nullptr;
    std::exception_ptr error_;
};

} // namespace phoenix::net::detail
