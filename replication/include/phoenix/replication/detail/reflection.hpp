// The names of a struct's members, and of types. Nodes identify fields and types by these names.
//
//   member_name<worker_state, 1>()              // "settings"
//   type_name<crdt::or_set<std::string>>()      // "or_set<string>"
//
// C++23 has no reflection, so the names come from the signatures of function templates. g++ and clang spell those
// differently. The results therefore contain only unqualified identifiers, on which both agree.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <boost/pfr/core.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <type_traits>
#include <typeinfo>
#include <utility>

namespace phoenix::replication::detail {

/// The identity of a C++ type in this process, which is the same in all shared libraries that use one copy of Phoenix.
///
/// The address of a variable would not do, since a library with hidden symbols has its own variables. Neither would
/// std::type_index: libc++ compares addresses, and libstdc++ confuses the types that clang finds in anonymous namespaces.
enum class cpp_type : std::uint64_t {};

/// Libraries with hidden symbols may use one name for different types, so the size and the shape must agree as well.
[[nodiscard]] cpp_type identify(const std::type_info& type, std::size_t bytes, const std::string& shape = {});

template <class T>
[[nodiscard]] cpp_type cpp_type_of() {
    static const cpp_type identity = identify(typeid(T), sizeof(T));
    return identity;
}

/// Returns the last identifier of the first template argument in a __PRETTY_FUNCTION__, ignoring nested arguments.
[[nodiscard]] std::string last_identifier(std::string_view signature);

/// Returns "name<one,other>". Leaves out allocators and comparisons, which do not affect a container's encoding.
[[nodiscard]] std::string with_arguments(std::string name, std::initializer_list<std::string> arguments);

/// Returns "int32" for "int" and 32.
[[nodiscard]] std::string number_type_name(const char* kind, std::size_t bits);

/// Returns `name`, with a hash in place of everything after the first 160 bytes.
[[nodiscard]] std::string shortened_name(const std::string& name);

/// Returns the name of a constant template argument. A char counts as unsigned on all processors.
template <class Number>
[[nodiscard]] std::string number_name(Number number) {
    if constexpr (std::is_enum_v<Number>) {
        return number_name(std::to_underlying(number));
    } else if constexpr (std::same_as<Number, char>) {
        return std::to_string(static_cast<unsigned char>(number));
    } else {
        return std::to_string(static_cast<long long>(number));
    }
}

/// Returns the number of a struct's members; 0 for a class that does not compile in schema::add().
template <class State>
[[nodiscard]] constexpr std::size_t member_count() noexcept {
    // If `State{}` is invalid, as it is after an error in a policy, Boost.PFR tries every number up to the size of the
    // struct in bits. The compiler then needs many gigabytes.
    if constexpr (std::is_aggregate_v<State> && requires { State{}; }) {
        return boost::pfr::tuple_size_v<State>;
    } else {
        return 0;
    }
}

/// Storage whose members have constant addresses. No State is ever constructed in it.
template <class State>
union layout_of {
    constexpr layout_of() noexcept : nothing() {}

    constexpr ~layout_of() {}

    char nothing;
    State state;
};

template <class State>
inline constexpr layout_of<State> layout;

/// clang accepts the address of a member as a template argument only within a class.
template <class Member>
struct address_of {
    const Member* member;
};

template <auto Named>
[[nodiscard]] std::string name_of() {
    return last_identifier(__PRETTY_FUNCTION__);
}

template <class Named>
[[nodiscard]] std::string name_of() {
    return last_identifier(__PRETTY_FUNCTION__);
}

template <class State, std::size_t Index>
[[nodiscard]] std::string member_name() {
    using member = boost::pfr::tuple_element_t<Index, State>;
    return name_of<address_of<member>{&boost::pfr::get<Index>(layout<State>.state)}>();
}

/// A class can choose its name with `static constexpr std::string_view type_name`.
template <class T>
[[nodiscard, gnu::cold]] std::string type_name();

/// Spells a class with its template arguments. `names.get<Argument>(index, count)` spells those that are types.
template <class T>
struct class_name {
    [[nodiscard, gnu::cold]] static std::string get(const auto& /*names*/) { return name_of<T>(); }
};

template <template <class...> class Template, class... Arguments>
struct class_name<Template<Arguments...>> {
    [[nodiscard, gnu::cold]] static std::string get(const auto& names) {
        [[maybe_unused]] std::size_t index = 0;
        return with_arguments(name_of<Template<Arguments...>>(),
                              {names.template get<Arguments>(index++, sizeof...(Arguments))...});
    }
};

/// The form of crdt::bounded_counter.
template <template <auto, auto> class Template, auto First, auto Second>
struct class_name<Template<First, Second>> {
    [[nodiscard, gnu::cold]] static std::string get(const auto& /*names*/) {
        return with_arguments(name_of<Template<First, Second>>(), {number_name(First), number_name(Second)});
    }
};

/// The form of std::array.
template <template <class, auto> class Template, class Element, auto Number>
struct class_name<Template<Element, Number>> {
    [[nodiscard, gnu::cold]] static std::string get(const auto& names) {
        return with_arguments(name_of<Template<Element, Number>>(),
                              {names.template get<Element>(0, 1), number_name(Number)});
    }
};

/// The form of crdt::lww_map.
template <template <class, class, auto> class Template, class Key, class Value, auto Number>
struct class_name<Template<Key, Value, Number>> {
    [[nodiscard, gnu::cold]] static std::string get(const auto& names) {
        return with_arguments(
            name_of<Template<Key, Value, Number>>(),
            {names.template get<Key>(0, 2), names.template get<Value>(1, 2), number_name(Number)});
    }
};

struct argument_names {
    template <class Argument>
    [[nodiscard]] std::string get(std::size_t /*index*/, std::size_t /*count*/) const {
        return type_name<Argument>();
    }
};

template <class T>
std::string type_name() {
    if constexpr (requires { std::string(T::type_name); }) {
        return std::string(T::type_name);
    } else if constexpr (std::same_as<T, std::string>) {
        return "string";
    } else if constexpr (std::same_as<T, bool> || std::same_as<T, char>) {
        return name_of<T>();
    } else if constexpr (std::is_arithmetic_v<T>) {
        const char* const kind = std::floating_point<T> ? "float" : std::is_signed_v<T> ? "int" : "uint";
        return number_type_name(kind, sizeof(T) * 8);
    } else if constexpr (requires { typename T::kept_type; }) {
        return type_name<typename T::kept_type>();
    } else if constexpr (crdt::detail::unordered_container<T>) {
        if constexpr (requires { typename T::mapped_type; }) {
            return with_arguments("std::map",
                                  {type_name<typename T::key_type>(), type_name<typename T::mapped_type>()});
        } else {
            return with_arguments("std::set", {type_name<typename T::key_type>()});
        }
    } else if constexpr (crdt::detail::ordered_container<T>) {
        // The plain names belong to the CRDTs of types.hpp.
        return "std::" + class_name<T>::get(argument_names());
    } else {
        return class_name<T>::get(argument_names());
    }
}

} // namespace phoenix::replication::detail
