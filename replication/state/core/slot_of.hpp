// Chooses the slot for a field's type, and turns frequent mistakes into clear compile errors.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/state/core/crdt_slot.hpp>
#include <phoenix/replication/state/core/policy_rules.hpp>
#include <phoenix/replication/state/core/reflection.hpp>
#include <phoenix/replication/state/core/value_slot.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

namespace phoenix::replication::state::detail {

template <class T>
struct slot_choice {
    using type = value_slot<T>;
};

template <mergeable T>
struct slot_choice<T> {
    using type = crdt_slot<T>;
};

template <class T>
using slot_of = typename slot_choice<T>::type;

template <class T>
constexpr bool check_type() noexcept {
    if constexpr (mergeable<T>) {
        crdt::require_delta_crdt<T>();
    } else {
        static_assert(std::semiregular<T>, "a field's type must be default-constructible and copyable");
        static_assert(
            crdt::byte_value<T>,
            "a field's type must be serializable: add `static constexpr bool is_memberwise = true;` to a "
            "struct (crdt/memberwise.hpp), or write() and read() to a class (crdt/bytes.hpp)");
    }
    return true;
}

/// `Argument` is the deduced type of a forwarding reference.
template <class Argument>
constexpr void check_argument() noexcept {
    // A lambda's type is not assignable if the lambda has captures.
    constexpr bool is_affected = std::is_aggregate_v<Argument> || !std::is_move_assignable_v<Argument>;
    static_assert(std::is_lvalue_reference_v<Argument> || std::is_trivially_destructible_v<Argument> ||
                      !is_affected,
                  "g++ 12.2 destroys a temporary struct or lambda twice if it is in the same expression as "
                  "co_await: give it a name first, or capture by reference");
}

template <class T, class Change>
constexpr void check_change() noexcept {
    if constexpr (!mergeable<T>) {
        static_assert(
            std::invocable<Change&, T&>,
            "update() expects a function that takes the value by reference: use set() to assign a value");
        static_assert(
            !std::invocable<Change&, T&&>,
            "this function would change only a copy: take the value by reference, as in [](auto& value)");
    }
}

template <class T>
struct copy_or_default {
    [[nodiscard]] T operator()(const T* value) const { return value != nullptr ? *value : T(); }
};

/// Reads a field, and returns the result of `use(value)`. The value is null if the field is empty.
template <class Slot, class Use>
[[nodiscard]] auto visit(Slot* slot, Use use, level wanted, net::nanoseconds timeout)
    -> net::task<decltype(use(slot->value(field_source())))> {
    std::optional<field_source> source = slot->try_locate(wanted);
    if (!source) {
        source = co_await slot->locate(wanted, timeout);
    }
    co_return use(slot->value(*source));
}

/// Completes a definition whose name, policy and `values.strategy` are set.
template <class T>
void define(field_definition& field) {
    field.type = type_name<T>();
    field.make_slot = [](field_context& with, const field_definition& of,
                         std::string_view agent) -> std::unique_ptr<field_slot> {
        return std::unique_ptr<field_slot>(new slot_of<T>(with, of, agent));
    };
    if constexpr (mergeable<T>) {
        field.cells.reset(new cell_type_of<T>());
    } else {
        field.values.has_semantics = traits_of<T>(false).has_semantics;
        field.values.initial = to_bytes(T());
        field.values.show = [](const encoded_value& bytes) {
            return crdt::conflict::shown(from_bytes<T>(bytes));
        };
        any_value_slot::define(field);
    }
}

} // namespace phoenix::replication::state::detail
