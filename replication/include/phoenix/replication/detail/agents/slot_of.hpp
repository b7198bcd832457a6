// Chooses the slot for a field's type, and turns frequent mistakes into clear compile errors.
#pragma once

#include <phoenix/crdt/lattice.hpp>
#include <phoenix/replication/detail/agents/crdt_slot.hpp>
#include <phoenix/replication/detail/agents/policy_rules.hpp>
#include <phoenix/replication/detail/agents/value_slot.hpp>
#include <phoenix/replication/detail/reflection.hpp>
#include <phoenix/replication/detail/shape.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <string_view>
#include <type_traits>
#include <utility>

namespace phoenix::replication::agents::detail {

using replication::detail::member_count;
using replication::detail::member_name;
using replication::detail::type_name;

template <class T>
concept plain_value = !mergeable<T> && std::semiregular<T> && crdt::byte_value<T>;

template <class T>
concept field_value = plain_value<T> || crdt::delta_crdt<T>;

/// A field of any other type has caused an error already. It gets an arbitrary slot, so that no further errors follow.
template <class T>
struct slot_choice {
    using type = any_value_slot;
};

template <plain_value T>
struct slot_choice<T> {
    using type = value_slot<T>;
};

template <crdt::delta_crdt T>
struct slot_choice<T> {
    using type = crdt_slot<T>;
};

template <class T>
using slot_of = typename slot_choice<T>::type;

/// A CRDT's slot checks the function itself.
template <class Change, class T>
concept change_of = mergeable<T> || (std::invocable<Change&, T&> && !std::invocable<Change&, T&&> &&
                                     !net::detail::is_task<std::invoke_result_t<Change&, T&>>);

template <class T, class Change>
void refuse_change() {
    if constexpr (!std::invocable<Change&, T&>) {
        static_assert(change_of<Change, T>, "update() expects a function that takes the value by reference, "
                                            "as in [](auto& value): use set() to assign a value");
    } else if constexpr (std::invocable<Change&, T&&>) {
        static_assert(
            change_of<Change, T>,
            "this function would change only a copy: take the value by reference, as in [](auto& value)");
    } else {
        static_assert(
            change_of<Change, T>,
            "update() cannot await its function: use co_await before the call, not in the function");
    }
}

template <class T>
void refuse_assignment() {
    static_assert(false, "a field cannot be assigned: write co_await field.set(value), or "
                         "co_await field.update(function) for a CRDT");
}

/// Reads a field, and returns the result of `use(source)`.
template <class Use, class Value = std::invoke_result_t<Use&, const field_source&>>
[[nodiscard]] net::task<result<Value>> visit(field_slot* slot, shared_floor floor, Use use,
                                             call_options options) {
    std::optional<field_source> source = slot->try_locate(options, floor.get());
    if (!source) {
        result<field_source> found = co_await slot->locate(options, floor);
        if (!found) {
            co_return result<>(std::move(found));
        }
        source = found.value;
    }
    if constexpr (std::is_void_v<Value>) {
        use(*source);
        co_return result<>();
    } else {
        co_return result<Value>::ok(use(*source));
    }
}

template <class T>
[[nodiscard]] std::string field_shape() {
    return replication::detail::shape_of<T>(!mergeable<T>);
}

/// Completes a definition whose name, policy and `values.strategy` are set.
template <class T>
void define(field_definition& field) {
    field.type = type_name<T>();
    field.shape = field_shape<T>();
    field.make_slot = [](field_context& context, const field_definition& of,
                         std::string key) -> std::unique_ptr<field_slot> {
        return std::unique_ptr<field_slot>(new slot_of<T>(context, of, std::move(key)));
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

} // namespace phoenix::replication::agents::detail
