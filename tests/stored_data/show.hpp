// The text of a value, as a program reads it. The recordings contain these texts, so they must not change.
#pragma once

#include <algorithm>
#include <chrono>
#include <concepts>
#include <iomanip>
#include <limits>
#include <sstream>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace warehouse {

template <class T>
std::string show(const T& shown);

template <class Number>
std::string show_number(Number number) {
    std::ostringstream out;
    out << std::setprecision(std::numeric_limits<Number>::max_digits10) << +number;
    return out.str();
}

inline std::string show_text(std::string_view text) {
    std::string shown = "'";
    for (const unsigned char each : text) {
        shown +=
            each >= ' ' && each <= '~' ? std::string(1, static_cast<char>(each)) : '\\' + show_number(each);
    }
    return shown + "'";
}

inline std::string show_list(const std::vector<std::string>& elements) {
    std::string text;
    for (const std::string& each : elements) {
        text += (text.empty() ? "" : " ") + each;
    }
    return '[' + text + ']';
}

template <class Range>
std::string show_range(const Range& range, bool has_order) {
    std::vector<std::string> elements;
    for (const auto& each : range) {
        elements.push_back(show(each));
    }
    if (!has_order) {
        std::ranges::sort(elements);
    }
    return show_list(elements);
}

/// A type of the warehouse is shown by the result of its parts().
template <class T>
std::string show(const T& shown) {
    if constexpr (std::is_arithmetic_v<T>) {
        return show_number(shown);
    } else if constexpr (std::is_enum_v<T>) {
        return show(std::to_underlying(shown));
    } else if constexpr (std::convertible_to<T, std::string_view>) {
        return show_text(shown);
    } else if constexpr (requires { shown.parts(); }) {
        return show(shown.parts());
    } else if constexpr (requires { shown.time_since_epoch(); }) {
        return show(shown.time_since_epoch());
    } else if constexpr (requires { typename T::period; }) {
        return show(shown.count());
    } else if constexpr (std::same_as<T, std::chrono::year_month_day>) {
        return show(std::chrono::sys_days(shown));
    } else if constexpr (requires { shown.valueless_by_exception(); }) {
        return show(shown.index()) + ':' + std::visit([](const auto& held) { return show(held); }, shown);
    } else if constexpr (requires { shown ? *shown : *shown; }) {
        return shown ? show(*shown) : "none";
    } else if constexpr (requires { *shown; }) {
        return show(*shown);
    } else if constexpr (requires { shown.is_enabled(); }) {
        return show(shown.is_enabled());
    } else if constexpr (requires { shown.get_or({}); }) {
        return show(shown.get());
    } else if constexpr (requires { shown.value(); }) {
        return show(shown.value());
    } else if constexpr (requires { shown.begin(); }) {
        constexpr bool has_order =
            requires { shown.data(); } || requires { shown.position_at(0); } || requires { shown.since({}); };
        return show_range(shown, has_order);
    } else if constexpr (requires { std::tuple_size<T>::value; }) {
        return std::apply([](const auto&... each) { return show_list({show(each)...}); }, shown);
    } else {
        const auto& [key, value] = shown; // an entry of a map
        return show_list({show(key), show(value)});
    }
}

/// Appends the line "NAME = TEXT" to a listing.
template <class T>
void add_line(std::string& listing, const std::string& name, const T& shown) {
    listing += name + " = " + show(shown) + '\n';
}

} // namespace warehouse
