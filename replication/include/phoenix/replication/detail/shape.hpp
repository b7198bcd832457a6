// The shape of a type is a text that describes its encoding. Nodes compare shapes to learn whether they can share data.
//
//   shape_of<map<std::string, flag>>()        // "map<string,flag{on:bool,percent:int32}>"
//   compare_shapes(mine, theirs).difference   // "member 2 of flag: expected percent (int32), found percent (string)"
//
//   name<a,b>       a template of Phoenix or of the standard library
//   name{x:a,y:b}   a struct that may gain members, because it lies within a kept value (crdt/kept.hpp)
//   name(x:a,y:b)   any other struct, or the fields of a composite
//   name[x:a,y:b]   the fields of a record, which may gain more
//   ?name           a class with an encoding of its own, which is compatible with everything
//   ^1              the innermost enclosing struct; ^2 is the next one
//
// A renamed member appears under its first name, so that all releases, directories and backups agree on it. An enum
// appears as its integer type: C++23 cannot list all enumerators.
#pragma once

#include <phoenix/crdt/kept.hpp>
#include <phoenix/replication/detail/reflection.hpp>

#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

namespace phoenix::replication::detail {

struct shape_comparison {
    /// The first incompatible difference. If there is one, the other members have their defaults.
    std::string difference = {};
    /// The shape with the members and fields of both.
    std::string widest = {};
    /// True if that side has members or fields that the other lacks.
    bool expected_has_more = false;
    bool found_has_more = false;
    /// True if a record has more fields on one side. Equal states can then have different content hashes.
    bool fields_differ = false;

    [[nodiscard]] bool is_compatible() const noexcept { return difference.empty(); }
};

/// Shapes are compatible if they differ only in appended members and fields, where those are allowed, and in the names
/// of structs. An alternative of a variant must not move to another position. Malformed text is reported as a difference.
[[nodiscard]] shape_comparison compare_shapes(std::string_view expected, std::string_view found);

/// Returns "name{x:a,y:b}" for the brackets "{}" and pairs of a member's name and shape.
[[nodiscard]] std::string with_members(std::string name, std::string_view brackets,
                                       std::initializer_list<std::pair<std::string, std::string>> members);

/// The signature identifies the type, and contains its qualified name.
template <class Named>
[[nodiscard]] constexpr const char* signature() noexcept {
    return __PRETTY_FUNCTION__;
}

/// Returns the name of a class with its namespaces, but without template arguments.
template <class T>
[[nodiscard]] constexpr std::string_view qualified_name() noexcept {
    std::string_view name = signature<T>();
    name.remove_prefix(name.find("= ") + 2);
    return name.substr(0, name.find_first_of("<]"));
}

/// True if the name and the template arguments of the class determine its encoding.
[[nodiscard]] constexpr bool is_library_class(std::string_view name) noexcept {
    const std::string_view scope = name.substr(0, name.rfind("::"));
    return name.starts_with("std::") || scope == "phoenix::crdt" || scope == "phoenix::crdt::conflict" ||
           scope == "phoenix::replication";
}

/// A list of the structs whose members are being described, innermost first.
struct enclosing_struct {
    std::string_view identity;
    const enclosing_struct* outer;
};

/// Returns "^1" or the like if a struct lies within itself, and otherwise an empty string.
[[nodiscard]] std::string back_reference(const enclosing_struct& inner);

/// `is_kept` is true within a kept value.
template <class T>
[[nodiscard, gnu::cold]] std::string shape_of(bool is_kept = false,
                                              const enclosing_struct* enclosing = nullptr);

/// Returns the name that T::renamed() declares for a member, or else its present name.
template <class T, std::size_t Index>
[[nodiscard]] std::string first_name() {
    std::string name = member_name<T, Index>();
    if constexpr (requires { T::renamed(); }) {
        const T& any = layout<T>.state;
        const void* const member = &boost::pfr::get<Index>(any);
        std::apply([&](auto... each) { ((name = &(any.*each.member) == member ? each.name : name), ...); },
                   T::renamed());
    }
    return name;
}

template <class T, std::size_t... Index>
[[nodiscard, gnu::cold]] std::string struct_shape(bool is_kept, const enclosing_struct* enclosing,
                                                  std::index_sequence<Index...> /*members*/) {
    const enclosing_struct inner{signature<T>(), enclosing};
    if (std::string reference = back_reference(inner); !reference.empty()) {
        return reference;
    }
    return with_members(
        name_of<T>(), is_kept ? "{}" : "()",
        {{first_name<T, Index>(), shape_of<boost::pfr::tuple_element_t<Index, T>>(is_kept, &inner)}...});
}

/// Describes the template arguments of a library class.
template <class Class>
struct argument_shapes {
    bool is_kept;
    const enclosing_struct* enclosing;

    template <class Argument>
    [[nodiscard]] std::string get(std::size_t index, std::size_t count) const {
        constexpr std::string_view name = qualified_name<Class>();
        if constexpr (name == "phoenix::crdt::record" || name.starts_with("phoenix::crdt::composite")) {
            return std::apply(
                [&]<class... Field>(Field... each) {
                    return with_members(
                        name_of<Argument>(), qualified_name<Class>().ends_with("record") ? "[]" : "()",
                        {{each.name, shape_of<typename Field::member_type>(false, enclosing)}...});
                },
                Argument::fields());
        } else if constexpr (requires { requires Class::keeps_values; }) {
            return shape_of<Argument>(index + 1 == count, enclosing);
        } else {
            constexpr bool is_crdt = requires(Class& state) { state.join(state); };
            return shape_of<Argument>(is_kept && !is_crdt, enclosing);
        }
    }
};

template <class T>
std::string shape_of([[maybe_unused]] bool is_kept, [[maybe_unused]] const enclosing_struct* enclosing) {
    if constexpr (std::is_arithmetic_v<T>) {
        return type_name<T>();
    } else if constexpr (std::is_enum_v<T>) {
        return shape_of<std::underlying_type_t<T>>();
    } else if constexpr (crdt::detail::memberwise_struct<T>) {
        return struct_shape<T>(is_kept, enclosing, std::make_index_sequence<boost::pfr::tuple_size_v<T>>());
    } else if constexpr (crdt::detail::keyed_container<T>) {
        const std::string key = shape_of<typename T::key_type>(false, enclosing);
        if constexpr (requires { typename T::mapped_type; }) {
            return with_arguments("std_map", {key, shape_of<typename T::mapped_type>(is_kept, enclosing)});
        } else {
            return with_arguments("std_set", {key});
        }
    } else if constexpr (!is_library_class(qualified_name<T>())) {
        return '?' + name_of<T>();
    } else if constexpr (requires { typename T::kept_type; }) {
        return shape_of<typename T::kept_type>(true, enclosing);
    } else if constexpr (qualified_name<T>() == "phoenix::crdt::boxed_store") {
        return shape_of<std::remove_cvref_t<decltype(std::declval<T>().get())>>(false, enclosing);
    } else if constexpr (qualified_name<T>().ends_with("_string") || std::same_as<T, std::string>) {
        return "string";
    } else {
        return class_name<T>::get(argument_shapes<T>{is_kept, enclosing});
    }
}

} // namespace phoenix::replication::detail
