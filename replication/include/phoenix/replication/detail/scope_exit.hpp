// Calls a function when a scope is left, whether normally, by an exception, or by the cancellation of its coroutine.
//
//   is_saving_ = true;
//   const scope_exit guard([this] { is_saving_ = false; });
#pragma once

#include <utility>

namespace phoenix::replication {

/// The function must not throw.
template <class Function>
class scope_exit {
public:
    explicit scope_exit(Function call) noexcept : call_(std::move(call)) {}

    scope_exit(const scope_exit&) = delete;
    scope_exit& operator=(const scope_exit&) = delete;

    ~scope_exit() { call_(); }

private:
    Function call_;
};

} // namespace phoenix::replication
