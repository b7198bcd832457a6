// Error codes. One std::error_category, `phoenix.net`, covers both the library's own conditions and errors of the
// kernel. I/O errors are thrown from the awaiting coroutine as std::system_error, unless as_result() (result.hpp) turns
// them into values.
//
//   try {
//       auto peer = co_await net::connect(where);
//       co_await talk(std::move(peer));
//   } catch (const std::system_error& e) {
//       if (net::retry_advice(e.code()) != net::retry::later) // also rethrows a cancellation
//           throw;
//       pause = backoff.next(); // sleep after the catch block, where co_await is allowed
//   }
//
// A kernel errno keeps its number in this category and maps to the portable condition, so
// `e.code() == std::errc::connection_refused` holds with every driver. Everything here may be called from any thread.
#pragma once

#include <phoenix/config.hpp>

#include <exception>
#include <string>
#include <system_error>
#include <type_traits>

namespace phoenix::net {

/// Conditions without an errno. Their values are greater than every errno.
enum class errc : int {
    canceled = 10000,  ///< the task was cancelled; equals std::errc::operation_canceled
    timed_out,         ///< a deadline passed; equals std::errc::timed_out
    closed,            ///< used after close; equals std::errc::bad_file_descriptor
    end_of_stream,     ///< the peer closed its side before all expected bytes had arrived
    host_not_found,    ///< the name does not exist, or has no address of a usable family
    resolve_try_again, ///< the name server did not answer, or no thread was available for the lookup
    resolve_failed,    ///< name resolution failed permanently
    invalid_endpoint,  ///< not an endpoint; equals std::errc::invalid_argument
    invalid_options,   ///< an options struct failed validate(); equals std::errc::invalid_argument
    queue_full,        ///< a bounded queue is full; equals std::errc::no_buffer_space
    loop_after_fork,   ///< a loop was used in a forked child
    wrong_thread,      ///< an io_uring loop was run by more than one thread
    not_supported,     ///< this driver, kernel or build cannot do it; equals std::errc::not_supported
    no_thread,         ///< no worker thread can be started; equals std::errc::resource_unavailable_try_again
};

[[nodiscard]] const std::error_category& category() noexcept;

[[nodiscard]] inline std::error_code make_error_code(errc e) noexcept {
    return {static_cast<int>(e), category()};
}

/// Converts a positive errno to a code of this category, and 0 to the empty code.
[[nodiscard]] inline std::error_code make_error(int errno_value) noexcept {
    PHOENIX_ASSERT(errno_value >= 0, "make_error takes a positive errno: negate an operation's result",
                   errno_value);
    if (errno_value == 0) {
        return {};
    }
    return {errno_value, category()};
}

enum class retry {
    never, ///< a retry fails unless the program or its configuration is changed
    now,   ///< repeat immediately, a bounded number of times
    later, ///< a problem of the peer, the network or this machine's limits: reconnect with backoff
};

/// Returns the advice for an error code. For codes of other categories, such as std::system_category(), the advice
/// depends on the code's std::error_condition. Returns `never` for success.
[[nodiscard]] retry retry_advice(std::error_code code) noexcept;

/// True for errc::canceled, ECANCELED and asio::error::operation_aborted.
[[nodiscard]] bool is_canceled(std::error_code code) noexcept;

/// Returns the message of an exception. Precondition: `error` is not null.
[[nodiscard]] std::string message_of(const std::exception_ptr& error);

/// Throws std::system_error. `what` names the failed action, such as "connect to 127.0.0.1:80".
[[noreturn]] void throw_error(std::error_code code, const char* what);
[[noreturn]] void throw_error(std::error_code code, const std::string& what);

} // namespace phoenix::net

template <>
struct std::is_error_code_enum<phoenix::net::errc> : std::true_type {};
