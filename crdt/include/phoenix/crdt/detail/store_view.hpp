// Read access to stores. The state of a causal type consists of a store and a causal context. If reading a store
// requires the context, the store defines a `view`, which refers to both. Other stores are read directly.
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>

#include <cstddef>
#include <optional>

namespace phoenix::crdt {

/// A pointer-like object that contains a view or is null. Valid until the state changes.
template <class View>
class view_pointer {
public:
    view_pointer(std::nullptr_t = nullptr) noexcept {}

    explicit view_pointer(const View& view) noexcept : view_(view) {}

    [[nodiscard]] explicit operator bool() const noexcept { return view_.has_value(); }

    /// Returns a copy, because the view may outlive this pointer.
    [[nodiscard]] View operator*() const noexcept { return *view_; }

    [[nodiscard]] const View* operator->() const noexcept { return &*view_; }

    friend bool operator==(const view_pointer& pointer, std::nullptr_t) noexcept { return !pointer; }

private:
    std::optional<View> view_;
};

namespace detail {

/// For stores that can be read without the context.
template <class Store>
struct seen {
    using type = const Store&;
    using pointer = const Store*;

    [[nodiscard]] static type show(const Store& store, const causal_context& /*context*/) noexcept {
        return store;
    }

    [[nodiscard]] static pointer point(const Store* store, const causal_context& /*context*/) noexcept {
        return store;
    }
};

template <class Store>
    requires requires { typename Store::view; }
struct seen<Store> {
    using type = typename Store::view;
    using pointer = view_pointer<type>;

    [[nodiscard]] static type show(const Store& store, const causal_context& context) noexcept {
        return type(store, context);
    }

    [[nodiscard]] static pointer point(const Store* store, const causal_context& context) noexcept {
        return store != nullptr ? pointer(type(*store, context)) : pointer();
    }
};

} // namespace detail

} // namespace phoenix::crdt
