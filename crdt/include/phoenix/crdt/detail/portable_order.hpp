// Refuses, at compile time, to order replicated data by a type whose operator< depends on the processor.
//
// char is signed on x86-64 and unsigned on Arm. If it decided an order, nodes would refuse each other's sets, and keep
// different maxima. Strings are safe, because std::char_traits compares unsigned bytes.
#pragma once

#include <array>
#include <cstddef>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt::detail {

template <class... Parts>
struct part_list {};

/// Derives from the list of the types that a comparison of two T compares. The list is empty for an unknown class.
template <class T>
struct compared_parts : part_list<> {};

template <class T>
    requires std::is_enum_v<T>
struct compared_parts<T> : part_list<std::underlying_type_t<T>> {};

/// For std::set and std::map.
template <class T>
    requires requires { typename T::insert_return_type; }
struct compared_parts<T> : part_list<typename T::value_type> {};

template <class T, std::size_t Size>
struct compared_parts<std::array<T, Size>> : part_list<T> {};

template <class T>
struct compared_parts<std::vector<T>> : part_list<T> {};

template <class T>
struct compared_parts<std::optional<T>> : part_list<T> {};

template <class First, class Second>
struct compared_parts<std::pair<First, Second>> : part_list<First, Second> {};

template <class... T>
struct compared_parts<std::tuple<T...>> : part_list<T...> {};

template <class... T>
struct compared_parts<std::variant<T...>> : part_list<T...> {};

/// Returns true if T or one of its parts is char. `Enclosing` ends the search in a type that contains itself.
template <class T, class... Enclosing, class... Parts>
[[nodiscard]] constexpr bool compares_char(part_list<Parts...> /*parts*/) noexcept {
    if constexpr ((std::is_same_v<T, Enclosing> || ...)) {
        return false;
    } else {
        return (std::is_same_v<T, char> || ... ||
                compares_char<std::remove_cvref_t<Parts>, T, Enclosing...>(
                    compared_parts<std::remove_cvref_t<Parts>>()));
    }
}

template <class T>
void check_order() noexcept {
    static_assert(
        !compares_char<void>(part_list<T>()),
        "the order of char differs between x86-64 and Arm: in keys, set elements and ordered values, "
        "use unsigned char, std::byte or std::string instead");
}

/// Returns true, but fails the compilation if the order of T is not portable. Assert it wherever an order decides bytes
/// or state. The check itself runs at the end of the source file, so T may still be incomplete here.
template <class T>
[[nodiscard]] constexpr bool expect_portable_order() noexcept {
    if (!std::is_constant_evaluated()) {
        check_order<std::remove_cvref_t<T>>();
    }
    return true;
}

} // namespace phoenix::crdt::detail
