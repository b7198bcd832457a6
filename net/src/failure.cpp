#include <phoenix/net/detail/failure.hpp>

#include <phoenix/net/deadline.hpp>
#include <phoenix/net/loop.hpp>

#include <cstring>
#include <new>
#include <typeinfo>

namespace phoenix::net {

namespace {

/// Returns the exception in `error` if a handler for `Exception` would catch it, or else null. This is
/// std::exception_ptr_cast of C++26. Before that, the only portable way is to throw the exception again.
template <class Exception>
const Exception* exception_in(const std::exception_ptr& error) noexcept {
    if (error == nullptr) {
        return nullptr;
    }
#if defined(__GLIBCXX__) && defined(__cpp_rtti)
    // In the ABI of libstdc++, an exception_ptr is the address of the exception, and __do_catch matches handlers.
    void* object = nullptr;
    static_assert(sizeof(error) == sizeof(object));
    std::memcpy(static_cast<void*>(&object), static_cast<const void*>(&error), sizeof(object));
    const bool matches = typeid(Exception).__do_catch(error.__cxa_exception_type(), &object, 1);
    return matches ? static_cast<const Exception*>(object) : nullptr;
#else
    try {
        std::rethrow_exception(error);
    } catch (const Exception& found) {
        return &found;
    } catch (...) {
        return nullptr;
    }
#endif
}

} // namespace

std::string message_of(const std::exception_ptr& error) {
    const auto* const found = exception_in<std::exception>(error);
    return found != nullptr ? found->what() : "not a std::exception";
}

namespace detail {

const std::system_error* system_error_in(const std::exception_ptr& error) noexcept {
    return exception_in<std::system_error>(error);
}

failure::failure(std::error_code code, const std::string& what)
    : code_(code), error_(std::make_exception_ptr(std::system_error(code, what))) {}

failure::failure(std::exception_ptr error) noexcept : error_(std::move(error)) {
    PHOENIX_ASSERT(error_ != nullptr, "a failure has a cause");
    if (const std::system_error* const found = system_error_in(error_)) {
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
