// The version of Phoenix, and assertions.
#pragma once

#define PHOENIX_VERSION_MAJOR 1
#define PHOENIX_VERSION_MINOR 0
#define PHOENIX_VERSION_PATCH 0
#define PHOENIX_VERSION_STRING "1.0.0"

#include <phoenix/detail/build_check.hpp>

#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <type_traits>

namespace phoenix::detail {

/// Prints a value that was passed to a failed assertion: a number, an enumerator, a duration, a time point or a string.
template <class T>
void print_value(const T& value) noexcept {
    if constexpr (std::is_same_v<T, bool>) {
        std::fputs(value ? "true" : "false", stderr);
    } else if constexpr (std::is_enum_v<T>) {
        print_value(static_cast<std::underlying_type_t<T>>(value));
    } else if constexpr (std::is_integral_v<T> && std::is_signed_v<T>) {
        std::fprintf(stderr, "%lld", static_cast<long long>(value));
    } else if constexpr (std::is_integral_v<T> ||
                         (std::is_class_v<T> && std::is_convertible_v<T, unsigned long long>)) {
        std::fprintf(stderr, "%llu", static_cast<unsigned long long>(value));
    } else if constexpr (std::is_floating_point_v<T>) {
        std::fprintf(stderr, "%g", static_cast<double>(value));
    } else if constexpr (requires { value.count(); }) {
        print_value(value.count());
    } else if constexpr (requires { value.time_since_epoch(); }) {
        print_value(value.time_since_epoch().count());
    } else {
        std::fprintf(stderr, "\"%.*s\"", static_cast<int>(value.size()), value.data());
    }
}

template <class... Values>
[[noreturn, gnu::cold, gnu::noinline]] void assertion_failed(const char* expression, const char* message,
                                                             const char* file, int line, const char* names,
                                                             const Values&... values) noexcept {
    std::fprintf(stderr, "phoenix: assertion failed at %s:%d: %s: %s", file, line, expression, message);
    if constexpr (sizeof...(values) > 0) {
        std::fprintf(stderr, " (%s: ", names);
        std::size_t left = sizeof...(values);
        ((print_value(values), std::fputs(--left > 0 ? ", " : ")", stderr)), ...);
    }
    std::fputs("\n", stderr);
    std::abort();
}

} // namespace phoenix::detail

/// Aborts if `expression` is false, even in release builds. `message` states the expected or the actual situation.
/// Further arguments are printed: `PHOENIX_ASSERT(used <= limit, "the window stays within its limit", used, limit)`.
#define PHOENIX_ASSERT(expression, message, ...)                                                             \
    ((expression) ? static_cast<void>(0)                                                                     \
                  : ::phoenix::detail::assertion_failed(#expression, message, __FILE__, __LINE__,            \
                                                        #__VA_ARGS__ __VA_OPT__(, ) __VA_ARGS__))
