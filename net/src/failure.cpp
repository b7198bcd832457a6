#include <phoenix/net/detail/failure.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/detail/exception_in.hpp>
#include <phoenix/net/loop.hpp>

#include <new>
#include <vector>

namespace phoenix::net {

std::string message_of(const std::exception_ptr& error) {
    const auto* const found = detail::exception_in<std::exception>(error);
    return found != nullptr ? found->what() : "not a std::exception";
}

namespace detail {

failure::failure(std::error_code code, const std::string& what)
    : code_(code), error_(std::make_exception_ptr(std::system_error(code, what))) {}

failure::failure(std::exception_ptr error) noexcept : error_(std::move(error)) {
    PHOENIX_ASSERT(error_ != nullptr, "a failure has a cause");
    if (const auto* const found = exception_in<std::system_error>(error_)) {
        code_ = found->code();
    }
}

void failure::raise() const {
    if (error_ != nullptr) {
        std::rethrow_exception(error_);
    }
    throw_error(code_, what_);
}

std::exception_ptr to_exception(const failure& reason, const strand& failed) noexcept {
    if (reason.error_ != nullptr) {
        return reason.error_;
    }
    // Each when_any cancels a wait, and a new exception would take four allocations. A program has only a few
    // combinations of a code and a literal, so the loop keeps one exception for each.
    std::vector<failure>& known = failed.owner().known_failures();
    for (const failure& each : known) {
        if (each.what_ == reason.what_ && each.code_ == reason.code_) {
            return each.error_;
        }
    }
    try {
        failure added(reason.code_, std::string(reason.what_));
        added.what_ = reason.what_;
        return known.emplace_back(std::move(added)).error_;
    } catch (const std::bad_alloc&) {
        return std::current_exception();
    }
}

std::exception_ptr failure_at_deadline(std::exception_ptr error, bool expired,
                                       const strand& waiting) noexcept {
    if (expired && !waiting.stop_requested() && loop::is_cancellation(error)) {
        return to_exception(failure(errc::timed_out, "the deadline passed"), waiting);
    }
    return error;
}

} // namespace detail
} // namespace phoenix::net
