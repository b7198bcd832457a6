// A limit on the size of the values that mutators accept. A mutator checks it before it changes anything, since a CRDT
// has no inverse operations.
//
//   const value_limit limit{1024 * 1024, "the option max_value", my_errc::too_large};
//   const value_limit::scope limited(limit);
//   (void)names.add(here, two_mebibytes);               // throws
//
// Outside a scope, there is no limit. Joins never have one.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <ranges>
#include <string_view>
#include <system_error>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>

namespace phoenix::crdt::detail {

struct value_limit {
    /// Applies a limit to the mutators that this thread calls. A scope must not span a suspension.
    class scope {
    public:
        explicit scope(const value_limit& limit) noexcept : outer_(std::exchange(current, &limit)) {}

        scope(const scope&) = delete;
        scope& operator=(const scope&) = delete;

        ~scope() { current = outer_; }

    private:
        const value_limit* outer_;
    };

    /// Throws std::system_error if a value of this size exceeds the limit.
    void check(std::size_t bytes) const;

    std::uint64_t bytes_max;
    /// The name of the setting, and the code of the exception.
    const char* name;
    std::error_code error;

    /// Mutators are also called by the user's own types, which could not pass a limit on.
    static constinit thread_local const value_limit* current;
};

[[noreturn]] void refuse_unordered_key();

template <class Key, class Entry>
void expect_ordered_key(const Entry& entry) {
    if constexpr (!std::same_as<Key, Entry>) {
        expect_ordered_key<Key>(entry.first);
    } else if (!detail::is_ordered(entry)) {
        refuse_unordered_key();
    }
}

/// Returns a lower bound for the size of a value's encoding, without encoding it. A lone number counts as one byte. A class
/// with a write() of its own counts as empty, unless it is a string. Throws errc::invalid_operation if a set or map in
/// the value has a key with NaN, since no node could read it.
template <class T>
[[nodiscard]] std::size_t encoded_bytes_min([[maybe_unused]] const T& value) {
    std::size_t sum = 0;
    [[maybe_unused]] const auto add = [&sum](const auto& part) {
        sum += encoded_bytes_min(part);
    };
    if constexpr (std::is_scalar_v<T>) {
        sum = 1;
    } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
        sum = std::string_view(value).size();
    } else if constexpr (requires { typename T::kept_type; }) {
        add(*value);
    } else if constexpr (requires(byte_writer& out) { value.write(out); }) {
        sum = 0;
    } else if constexpr (is_list<T> && requires { requires fixed_number<typename T::value_type>; }) {
        sum = value.size() * sizeof(typename T::value_type);
    } else if constexpr (std::ranges::range<const T>) {
        for (const std::ranges::range_value_t<const T>& each : value) {
            if constexpr (keyed_container<T>) {
                expect_ordered_key<typename T::key_type>(each);
            }
            add(each);
        }
    } else if constexpr (requires { value.has_value(), *value; }) {
        if (value.has_value()) {
            add(*value);
        }
    } else if constexpr (requires { std::variant_size<T>::value; }) {
        std::visit(add, value);
    } else if constexpr (requires { typename T::second_type; }) {
        add(value.first);
        add(value.second);
    } else if constexpr (requires { std::tuple_size<T>::value; }) {
        std::apply([&](const auto&... each) { (add(each), ...); }, value);
    } else if constexpr (requires { value_bytes<T>::member_count(); }) {
        value_bytes<T>::for_each_member(value, add);
    }
    return sum;
}

/// Throws if the value exceeds the limit of the current scope. Values of up to 1 KiB always pass.
template <class T>
void expect_within_limit(const T& value) {
    if (const std::size_t bytes = encoded_bytes_min(value); bytes > 1024 && value_limit::current != nullptr)
        [[unlikely]] {
        value_limit::current->check(bytes);
    }
}

} // namespace phoenix::crdt::detail
