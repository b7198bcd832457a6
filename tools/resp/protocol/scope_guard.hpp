// Calls a function when a scope is left, whether normally, by an exception, or by the cancellation of its coroutine.
#pragma once

#include <utility>

namespace resp {

/// The function must not throw.
template <class Function>
class scope_guard {
public:
    explicit scope_guard(Function call) noexcept : call_(std::move(call)) {}

    scope_guard(const scope_guard&) = delete;
    scope_guard& operator=(const scope_guard&) = delete;

    ~scope_guard() { call_(); }

private:
    Function call_;
};

} // namespace resp
