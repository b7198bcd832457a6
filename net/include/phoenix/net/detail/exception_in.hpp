// Examines a std::exception_ptr, like std::exception_ptr_cast of C++26.
#pragma once

#include <cstring>
#include <exception>
#include <typeinfo>

namespace phoenix::net::detail {

/// Returns the exception in `error` if a handler for `Exception` would catch it, or else null. It lives as long as
/// `error`. With libstdc++, nothing is thrown. Other libraries offer no way but to throw the exception again.
template <class Exception>
[[nodiscard]] const Exception* exception_in(const std::exception_ptr& error) noexcept {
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

} // namespace phoenix::net::detail
