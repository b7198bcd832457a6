// Assigns the result of a function without moving it.
#pragma once

#include <memory>
#include <new>
#include <type_traits>
#include <utility>

namespace phoenix::crdt::detail {

/// Has the effect of `target = make()`, but constructs the result directly in `target`. Nested types are decoded from
/// the inside out, so ordinary assignments would move each value once per level. `make` must not use `target`. If
/// `make` throws, `target` is valid, but may have lost its value. `target` must not be a base class object.
template <class T, class Make>
[[gnu::always_inline]] inline void assign_in_place(T& target, Make&& make) {
    if constexpr (std::is_nothrow_default_constructible_v<T>) {
        std::destroy_at(&target);
        try {
            ::new (static_cast<void*>(&target)) T(std::forward<Make>(make)());
        } catch (...) {
            ::new (static_cast<void*>(&target)) T();
            throw;
        }
    } else {
        target = std::forward<Make>(make)();
    }
}

} // namespace phoenix::crdt::detail
