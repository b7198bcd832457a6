// The position of a coroutine, for loop::dump_tasks(). Each task keeps its record up to date, so that a hang can be
// examined without preparation. All strings are static.
#pragma once

namespace phoenix::net::detail {

/// Returns a string that ends in "= ", the name of `T`, and "]". Unlike typeid, this needs no RTTI and no demangler.
template <class T>
consteval const char* signature_with() noexcept {
    return __PRETTY_FUNCTION__;
}

// Not a std::source_location: its function name contains the whole signature, which bloats a program.
struct coroutine_record {
    /// The coroutine of the same strand that awaits this one, or null.
    const coroutine_record* caller = nullptr;
    const char* function = nullptr;
    const char* file = nullptr;
    /// signature_with() the type of the latest awaitable that was not a task.
    const char* awaited = signature_with<void>();
    /// The line of the latest co_await.
    int line = 0;
};

} // namespace phoenix::net::detail
