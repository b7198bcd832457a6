// Diffs (diff.hpp) of dot stores. A small store, such as a register, has a single hook:
//
//   Value observe(const causal_context&) const;         // a copy of the data that readers see
//
// A store with keys or fields has a `diff_type`, and makes its diff in two steps:
//
//   diff_type start_diff(const Store& theirs, const diff_scope&) const;     // on the old store: notes the candidates
//   void finish_diff(diff_type&, const causal_context&) const;              // on the new store: keeps the real changes
//
// If any store in a state has no hooks, the state's diff consists of copies of the whole state.
#pragma once

#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/diff.hpp>

#include <optional>
#include <type_traits>

namespace phoenix::crdt {

template <detail::dot_store Store>
class boxed_store;

namespace detail {

struct diff_scope {
    /// The context of the old store.
    const causal_context& context;
    /// The join with `theirs` that will follow; null if `theirs` is itself the new store.
    const join_scope* join;
};

template <class Store>
concept observable_store =
    requires(const Store& store, const causal_context& context) { store.observe(context); };

template <class Store>
concept nesting_store = requires { typename Store::diff_type; };

/// `type` is void for a store without hooks.
template <class Store>
struct diff_of_store : std::type_identity<void> {};

template <observable_store Store>
struct diff_of_store<Store> : std::type_identity<decltype(detail::start_value(
                                  std::declval<const Store&>().observe(causal_context())))> {};

template <nesting_store Store>
struct diff_of_store<Store> : std::type_identity<typename Store::diff_type> {};

template <class Store>
struct diff_of_store<boxed_store<Store>> : diff_of_store<Store> {};

template <dot_store Store>
struct diff_of<Store> : diff_of_store<Store> {};

template <class Store>
concept diffable_store = !std::is_void_v<diff<Store>>;

template <class Store>
[[nodiscard]] const Store& unboxed(const Store& store) noexcept {
    return store;
}

template <class Store>
[[nodiscard]] const Store& unboxed(const boxed_store<Store>& store) noexcept {
    return store.get();
}

template <class Store>
[[nodiscard]] diff<Store> start_diff(const Store& before, const Store& theirs, const diff_scope& scope) {
    if constexpr (observable_store<decltype(unboxed(before))>) {
        return detail::start_value(unboxed(before).observe(scope.context));
    } else {
        return unboxed(before).start_diff(unboxed(theirs), scope);
    }
}

template <class Store>
void finish_diff(diff<Store>& changes, const Store& after, const causal_context& context) {
    if constexpr (observable_store<decltype(unboxed(after))>) {
        finish_value(changes, unboxed(after).observe(context));
    } else {
        unboxed(after).finish_diff(changes, context);
    }
}

/// The diff of a map whose values have diffs of the type `Diff`.
template <class Key, class Diff>
struct diff_of_map : std::type_identity<nested_map_diff<Key, Diff>> {};

template <class Key>
struct diff_of_map<Key, void> : std::type_identity<void> {};

template <class Key, class Value>
struct diff_of_map<Key, value_diff<Value>> : std::type_identity<map_diff<Key, Value>> {};

/// The key of an empty register is absent, so the values need not be optional.
template <class Key, class Value>
struct diff_of_map<Key, value_diff<std::optional<Value>>> : std::type_identity<map_diff<Key, Value>> {};

} // namespace detail

} // namespace phoenix::crdt
