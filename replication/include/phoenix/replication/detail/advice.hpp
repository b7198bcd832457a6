// Checks that turn frequent mistakes into short compiler errors with advice. tests/lint/mistakes holds their output.
//
// Each check is a class, which a compiler instantiates at once, so that the advice precedes all other errors. Each
// asserts a named constant, since a compiler would explain a failed concept in dozens of lines.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/key_hash.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <compare>
#include <concepts>
#include <cstddef>
#include <functional>
#include <string_view>
#include <type_traits>
#include <variant>

namespace phoenix::replication::detail {

/// True if T merges by itself. A type with only some members of a CRDT counts too, and gets a compile error later.
template <class T>
concept mergeable = requires(T& mine, const T& theirs) { mine.join(theirs); };

template <class T>
struct check_crdt {
    static constexpr bool has_join = mergeable<T>;
    static_assert(has_join, "an object must be a CRDT: use counter, value<T>, set<T> or map<Key, T> of "
                            "phoenix::replication");
};

/// A crdt::delta_crdt. A plain type is a compile error, so use this only for an argument that the caller spells out.
template <class T>
concept checked_crdt = check_crdt<T>::has_join && crdt::delta_crdt<T>;

/// Replaces a type that a check has refused. It meets all requirements, so that no further errors bury the advice.
template <class T>
struct stand_in : std::conditional_t<std::is_class_v<T> && !std::is_final_v<T>, T, std::monostate> {
    stand_in();
    stand_in(const stand_in&);
    stand_in(const T&);
    stand_in& operator=(const stand_in&);

    bool operator==(const stand_in&) const;
    std::strong_ordering operator<=>(const stand_in&) const;
    void write(crdt::byte_writer& out) const;
    static stand_in read(crdt::byte_reader& in);
};

// --- The contents of types.hpp. Each constant is true if an earlier one is false, so that a type gets one error.

template <class T>
struct check_encoding {
    static constexpr bool owns_data =
        crdt::byte_value<T> || !(std::is_pointer_v<T> || std::is_same_v<T, std::string_view>);
    static_assert(owns_data, "a value, element or key must own its data: use std::string, std::vector or a "
                             "struct instead of a pointer or a view");

    static constexpr bool is_serializable = crdt::byte_value<T> || !owns_data;
    static_assert(is_serializable,
                  "a value, element or key must be serializable: add `static constexpr bool is_memberwise = "
                  "true;` to a struct (crdt/memberwise.hpp)");

    using type = T;
};

template <class T>
concept regular_content = crdt::byte_value<T> && std::regular<T>;

template <class T>
struct check_content : check_encoding<T> {
    static constexpr bool is_semiregular = !crdt::byte_value<T> || std::semiregular<T>;
    static_assert(is_semiregular,
                  "a value, element or key must be copyable, and needs a default constructor");

    static constexpr bool has_equality = !crdt::byte_value<T> || !is_semiregular || std::regular<T>;
    static_assert(has_equality,
                  "a value, element or key needs ==: add `bool operator==(const T&) const = default;`");
};

template <class Value>
struct check_value : check_content<Value> {
    static constexpr bool is_plain = !crdt::delta_crdt<Value>;
    static_assert(is_plain,
                  "a value would replace this CRDT as a whole, and lose concurrent changes: open the CRDT "
                  "itself, or put it into a memberwise struct if the latest write should win");
};

/// A CRDT that names the store (crdt/detail/dot_store.hpp) which stands for it inside a map.
template <class T>
concept nestable = requires { typename T::nested_store; };

template <class Value>
struct check_mapped : check_content<Value> {
    static constexpr bool is_plain = !crdt::delta_crdt<Value>;
    static_assert(
        is_plain,
        "a map cannot merge this CRDT: use counter, set, map, append_log or crdt::resettable<T>, or "
        "put it into a memberwise struct if the latest write should win");
};

template <class Key>
struct check_key : check_content<Key> {
    static constexpr bool has_order = !regular_content<Key> || std::totally_ordered<Key>;
    static_assert(has_order,
                  "an element or key needs an order: add `auto operator<=>(const T&) const = default;`");

    static constexpr bool has_hash = !regular_content<Key> || !has_order || crdt::map_key<Key>;
    static_assert(has_hash, "an element or key needs a hash: specialize std::hash for it");
};

/// These three run a check where the user names a type, which keeps the compiler's backtrace short. They are never false.
template <class Value>
concept checked_value = sizeof(check_value<Value>) > 0;

template <class Value>
concept checked_mapped = nestable<Value> || sizeof(check_mapped<Value>) > 0;

template <class Key>
concept checked_key = sizeof(check_key<Key>) > 0;

template <class Value>
using valid_value = std::conditional_t<regular_content<Value>, Value, stand_in<Value>>;

template <class Key>
using valid_key = std::conditional_t<crdt::map_key<Key>, Key, stand_in<Key>>;

} // namespace phoenix::replication::detail

template <class T>
struct std::hash<phoenix::replication::detail::stand_in<T>> {
    std::size_t operator()(const phoenix::replication::detail::stand_in<T>&) const;
};
