// A dot store that consists of several stores, which are the members of a class.
#pragma once

#include <phoenix/crdt/detail/dot_store.hpp>
#include <phoenix/crdt/dot_vector.hpp>

#include <tuple>
#include <utility>

namespace phoenix::crdt::detail {

/// True if the store shows anything to a reader. A counter that was reset, for example, holds dots but shows nothing.
template <dot_store Store>
[[nodiscard]] bool is_present(const Store& store) noexcept {
    if constexpr (requires { store.is_present(); }) {
        return store.is_present();
    } else {
        return !store.empty();
    }
}

/// Returns the number of keys in a set or map, or in the fields of a struct; 0 for other stores.
template <dot_store Store>
[[nodiscard]] std::size_t nested_keys(const Store& store) noexcept {
    if constexpr (requires { store.nested_keys(); }) {
        return store.nested_keys();
    } else {
        return 0;
    }
}

/// False if compact() cannot drop anything, whichever dots are stable. Takes constant time.
template <dot_store Store>
[[nodiscard]] bool may_compact(const Store& store) noexcept {
    if constexpr (requires { store.may_compact(); }) {
        return store.may_compact();
    } else {
        return compactable_store<Store> && !store.empty();
    }
}

/// Removes from a store all data that the writer has seen. Called, for example, when a map removes the store's key.
template <class Editor>
void reset(Editor&& editor) {
    if constexpr (requires { editor.reset(); }) {
        editor.reset();
    } else {
        editor.clear();
    }
}

/// A store whose editor declares that reset() removes all dots and writes nothing, and that any dot makes the store
/// present. A map of such stores is cleared without visiting them. A counter, in contrast, must record its reset.
template <class Store>
concept resets_to_empty = requires { requires Store::editor::resets_to_empty; };

/// A call of tidy() or fold() (gc.hpp), on its way through nested stores.
struct fold_pass {
    replica_id here;
    /// Only for fold().
    const dot_vector* ended = nullptr;
    /// Only for remove_masked() (masks.hpp): the dots of the mask, and the context of the state.
    const causal_context* mask = nullptr;
    const causal_context* context = nullptr;
    /// The number of counters that may still be changed. It bounds the size of the delta.
    std::size_t counters_left = 4096;

    [[nodiscard]] bool is_tidying() const noexcept { return ended == nullptr && mask == nullptr; }
};

/// A store that is or contains a counter. If needs_fold(pass) is true, its editor's fold(pass) has something to do.
template <class Store>
concept foldable_store = requires(const Store& store, const fold_pass& pass) { store.needs_fold(pass); };

template <class Store>
[[nodiscard]] bool needs_fold(const Store& store, const fold_pass& pass) noexcept {
    if constexpr (foldable_store<Store>) {
        return store.needs_fold(pass);
    }
    return false;
}

/// True if the store has the floor of a counter, which some replica has yet to drop by tidy() or fold().
template <class Store>
[[nodiscard]] bool may_tidy(const Store& store) noexcept {
    if constexpr (foldable_store<Store>) {
        return store.may_tidy();
    }
    return false;
}

/// Returns true if any member store can be compacted. Only the argument's type matters; its value may be null.
template <class Whole, class... Store>
[[nodiscard]] consteval bool any_compactable(const std::tuple<Store Whole::*...>* /*members*/) noexcept {
    return (... || compactable_store<Store>);
}

/// The base class of a store that consists of several stores. `Derived::members()` returns a tuple of member pointers
/// to these stores. If the stores belong to an object inside `Derived`, `Derived::parts()` returns that object.
template <class Derived>
class store_members {
public:
    [[nodiscard]] bool empty() const noexcept {
        return over([&](auto... member) { return (... && (mine().*member).empty()); });
    }

    template <class Visitor>
    void for_each_dot(Visitor&& visit) const {
        over([&](auto... member) { (..., (mine().*member).for_each_dot(visit)); });
    }

    void join(const Derived& theirs, const join_scope& scope, dot_changes& changes) {
        over([&](auto... member) { (..., (mine().*member).join(theirs.parts().*member, scope, changes)); });
    }

    void clear(dot_changes& changes) {
        over([&](auto... member) { (..., (mine().*member).clear(changes)); });
    }

    template <class Members = Derived>
        requires(any_compactable(static_cast<const decltype(Members::members())*>(nullptr)))
    void compact(const stable_dots& stable, dot_changes& changes) {
        const auto compact_one = [&](auto& store) {
            if constexpr (requires { store.compact(stable, changes); }) {
                store.compact(stable, changes);
            }
        };
        over([&](auto... member) { (..., compact_one(mine().*member)); });
    }

    [[nodiscard]] Derived restricted(const slot_map& slots, const causal_context& wanted) const {
        Derived part;
        over([&](auto... member) {
            (..., (part.parts().*member = (mine().*member).restricted(slots, wanted)));
        });
        return part;
    }

    [[nodiscard]] std::size_t heap_bytes(heap_meter meter) const {
        return over([&](auto... member) { return (std::size_t{0} + ... + meter(mine().*member)); });
    }

    [[nodiscard]] bool equals(const Derived& theirs, const slot_map& slots) const {
        return over(
            [&](auto... member) { return (... && (mine().*member).equals(theirs.parts().*member, slots)); });
    }

    void write(byte_writer& out, const slot_ranks& ranks) const {
        over([&](auto... member) { (..., (mine().*member).write(out, ranks)); });
    }

    [[nodiscard]] static Derived read(byte_reader& in, const causal_context& context) {
        Derived made;
        over([&](auto... member) { (..., read_into(made.parts().*member, in, context)); });
        return made;
    }

private:
    template <class Visitor>
    static decltype(auto) over(Visitor&& visit) {
        return std::apply(std::forward<Visitor>(visit), Derived::members());
    }

    template <class Store>
    static void read_into(Store& store, byte_reader& in, const causal_context& context) {
        store = Store::read(in, context);
    }

    [[nodiscard]] Derived& parts() noexcept { return static_cast<Derived&>(*this); }

    [[nodiscard]] const Derived& parts() const noexcept { return static_cast<const Derived&>(*this); }

    // Calls `Derived::parts()` if `Derived` declares it, and otherwise the parts() above.
    [[nodiscard]] auto& mine() noexcept { return static_cast<Derived&>(*this).parts(); }

    [[nodiscard]] const auto& mine() const noexcept { return static_cast<const Derived&>(*this).parts(); }
};

} // namespace phoenix::crdt::detail
