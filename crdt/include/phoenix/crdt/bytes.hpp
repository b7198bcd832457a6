// Canonical serialization: equal values have equal bytes.
//
//   byte_writer out;
//   write_value(out, std::pair<std::string, int>("tea", -3));
//   byte_reader in(out.bytes());
//   const auto back = read_value<std::pair<std::string, int>>(in);
//   in.expect_end();
//
// Each value has exactly one encoding. The reader refuses all other bytes, such as overlong numbers and unsorted or
// repeated keys. expect_end() refuses trailing bytes. Integers are LEB128 varints (zigzag-encoded if signed).
// Floating-point numbers are their IEEE bits, little-endian; -0.0 is written as 0.0, and all NaNs are written alike.
// Strings, vectors, sets and maps are written as their size, followed by their elements. The numbers in a vector or an
// array have their full size, so that they are copied in one piece. Sets and maps are written in sorted order, so even
// the keys of unordered ones need operator<. See also memberwise.hpp and encoded.hpp. Your own classes need:
//
//   void write(byte_writer&) const;
//   static T read(byte_reader&);
//
// Keys must have the same order on all processors, so a key that contains a plain char does not compile, except in a
// string. Use unsigned char, which has the same encoding. The compiler cannot check a class with its own write() and
// read(): make sure that its operator< compares no plain char.
//
// No floating-point mode or flag, such as -ffast-math, changes the bytes, or the order of keys. But a class that declares
// is_canonical is compared as it is, so it must not compare floating-point numbers.
//
// Invalid bytes throw decode_error. Memory use is proportional to the input size, even if the input has forged lengths.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/detail/compact_dot.hpp>
#include <phoenix/crdt/detail/float_mode.hpp>
#include <phoenix/crdt/detail/portable_order.hpp>
#include <phoenix/crdt/detail/replica_renaming.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/replica.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt {

/// Defines the encoding of T. Specialize it for a type that cannot have the members write() and read().
template <class T>
struct value_bytes;

template <class T>
concept has_byte_members = requires(const T& value, byte_writer& out, byte_reader& in) {
    value.write(out);
    { T::read(in) } -> std::same_as<T>;
};

template <class T>
concept byte_value = requires(const T& value, byte_writer& out, byte_reader& in) {
    value_bytes<T>::write(out, value);
    { value_bytes<T>::read(in) } -> std::same_as<T>;
};

template <byte_value T>
void write_value(byte_writer& out, const T& value) {
    value_bytes<T>::write(out, value);
}

template <byte_value T>
[[nodiscard]] T read_value(byte_reader& in) {
    return value_bytes<T>::read(in);
}

namespace detail {

/// Moves the reader past a value. Unlike read_value(), this may accept invalid bytes.
template <byte_value T>
void skip_value(byte_reader& in) {
    if constexpr (requires { value_bytes<T>::skip(in); }) {
        value_bytes<T>::skip(in);
    } else {
        static_cast<void>(read_value<T>(in));
    }
}

} // namespace detail

template <has_byte_members T>
struct value_bytes<T> {
    static void write(byte_writer& out, const T& value) { value.write(out); }

    static T read(byte_reader& in) { return T::read(in); }

    /// A class that merely inherits skip_encoding() may have a longer encoding, so the function names its class.
    static void skip(byte_reader& in)
        requires requires { T::skip_encoding(in, std::type_identity<T>()); }
    {
        T::skip_encoding(in, std::type_identity<T>());
    }
};

template <>
struct value_bytes<bool> {
    static void write(byte_writer& out, bool value) { out.write_byte(value ? 1 : 0); }

    static bool read(byte_reader& in) { return in.read_varint(1, "a bool") != 0; }
};

/// Encoded as an unsigned number, whether char is signed or not.
template <>
struct value_bytes<char> {
    static void write(byte_writer& out, char value) {
        out.write_varint(static_cast<std::uint64_t>(static_cast<unsigned char>(value)));
    }

    static char read(byte_reader& in) { return static_cast<char>(in.read_varint(0xff, "a char")); }
};

/// Not defined, because the size of wchar_t depends on the platform. Use char16_t or char32_t.
template <>
struct value_bytes<wchar_t>;

template <std::unsigned_integral T>
struct value_bytes<T> {
    static void write(byte_writer& out, T value) { out.write_varint(value); }

    static T read(byte_reader& in) {
        return static_cast<T>(in.read_varint(std::numeric_limits<T>::max(), "a number"));
    }
};

template <std::signed_integral T>
struct value_bytes<T> {
    static void write(byte_writer& out, T value) {
        const auto wide = static_cast<std::int64_t>(value);
        out.write_varint((static_cast<std::uint64_t>(wide) << 1) ^ static_cast<std::uint64_t>(wide >> 63));
    }

    [[gnu::always_inline]] static T read(byte_reader& in) {
        const std::size_t at = in.position();
        const std::uint64_t raw = in.read_varint();
        const auto wide = static_cast<std::int64_t>((raw >> 1) ^ (0 - (raw & 1)));
        if (wide < std::numeric_limits<T>::min() || wide > std::numeric_limits<T>::max()) {
            byte_reader::refuse_bits(at, sizeof(T) * 8, wide);
        }
        return static_cast<T>(wide);
    }
};

template <class T>
    requires std::is_enum_v<T>
struct value_bytes<T> {
    using number = std::underlying_type_t<T>;

    /// A specialization for an enumeration of the user lacks this.
    using copied_as = number;

    static void write(byte_writer& out, T value) { write_value(out, static_cast<number>(value)); }

    static T read(byte_reader& in) { return static_cast<T>(read_value<number>(in)); }
};

template <std::floating_point T>
    requires(sizeof(T) <= sizeof(std::uint64_t))
struct value_bytes<T> {
    using bits = std::conditional_t<sizeof(T) == 4, std::uint32_t, std::uint64_t>;

    static constexpr auto nan = static_cast<bits>(sizeof(T) == 4 ? 0x7fc0'0000 : 0x7ff8'0000'0000'0000);
    static constexpr auto infinity = static_cast<bits>(sizeof(T) == 4 ? 0x7f80'0000 : 0x7ff0'0000'0000'0000);

    /// Returns one bit pattern for both zeros, and one for all NaNs. Compares no floating-point numbers, since the result
    /// of that depends on the compiler's flags and on the mode of the thread.
    [[nodiscard]] static bits canonical(const T& value) noexcept {
        auto raw = std::bit_cast<bits>(value);
        // With -ffast-math, clang would recognize the test for NaN, and remove it.
        asm("" : "+r"(raw));
        return canonical_bits(raw);
    }

    [[gnu::always_inline]] static void write(byte_writer& out, const T& value) {
        if constexpr (sizeof(T) == 4) {
            out.write_fixed32(canonical(value));
        } else {
            out.write_fixed64(canonical(value));
        }
    }

    [[gnu::always_inline]] static T read(byte_reader& in) {
        const auto raw = static_cast<bits>(sizeof(T) == 4 ? in.read_fixed32() : in.read_fixed64());
        if (raw != canonical_bits(raw)) [[unlikely]] {
            byte_reader::refuse_float(in.position() - sizeof raw);
        }
        return std::bit_cast<T>(raw);
    }

private:
    [[nodiscard]] static bits canonical_bits(bits raw) noexcept {
        const bits magnitude = raw & (~bits(0) >> 1);
        return magnitude > infinity ? nan : magnitude == 0 ? 0 : raw;
    }
};

template <>
struct value_bytes<node_id> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& out, node_id value) { out.write_varint(value); }

    static node_id read(byte_reader& in) { return node_id(in.read_varint()); }
};

template <>
struct value_bytes<replica_id> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& out, const replica_id& value) {
        out.write_varint(value.node);
        out.write_varint(detail::replica_renaming::encoded(value).incarnation);
    }

    static replica_id read(byte_reader& in) {
        const node_id node(in.read_varint());
        return {node, in.read_varint()};
    }
};

template <>
struct value_bytes<dot> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& out, const dot& value) {
        write_value(out, value.replica);
        out.write_varint(value.counter);
    }

    static dot read(byte_reader& in) {
        const replica_id replica = read_value<replica_id>(in);
        const std::size_t at = in.position();
        const std::uint64_t counter = in.read_varint();
        if (counter < 1 || counter > detail::max_counter) {
            byte_reader::fail_at(at, "a dot counter from 1 to 2^47 - 1");
        }
        return {replica, counter};
    }
};

template <>
struct value_bytes<std::string> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& out, const std::string& value) { out.write_string(value); }

    static std::string read(byte_reader& in) { return std::string(in.read_string()); }

    static void skip(byte_reader& in) { static_cast<void>(in.read_string()); }
};

namespace detail {

/// The elements that a vector or an array encodes as they are in memory. A release may replace an integer by an
/// enumeration, so their bytes must be equal.
template <class T>
concept fixed_number = (std::is_arithmetic_v<T> && !std::same_as<T, bool>) || std::same_as<T, std::byte> ||
                       (std::is_enum_v<T> && !std::same_as<typename value_bytes<T>::copied_as, bool>);

/// Returns true if any of the floating-point numbers is -0.0 or NaN, so that it may not be canonical.
[[nodiscard]] bool has_odd_floats(std::span<const std::byte> numbers, std::size_t bytes_each) noexcept;

template <fixed_number T>
void write_numbers(byte_writer& out, std::span<const T> numbers) {
    if (std::floating_point<T> && has_odd_floats(std::as_bytes(numbers), sizeof(T))) [[unlikely]] {
        std::for_each(numbers.begin(), numbers.end(), [&](const T& each) { write_value(out, each); });
    } else {
        out.write_raw(std::as_bytes(numbers));
    }
}

/// Returns the bytes of `count` valid numbers. They need not be aligned.
template <fixed_number T>
[[nodiscard]] std::span<const std::byte> read_numbers(byte_reader& in, std::size_t count) {
    byte_reader each = in;
    const std::span<const std::byte> all = in.read_raw(count * sizeof(T));
    if (std::floating_point<T> && has_odd_floats(all, sizeof(T))) [[unlikely]] {
        for (; count > 0; --count) {
            static_cast<void>(read_value<T>(each));
        }
    }
    return all;
}

} // namespace detail

template <byte_value T>
struct value_bytes<std::vector<T>> {
    static void write(byte_writer& out, const std::vector<T>& values) {
        out.write_varint(values.size());
        if constexpr (detail::fixed_number<T>) {
            detail::write_numbers<T>(out, values);
        } else {
            for (const T& each : values) {
                write_value(out, each);
            }
        }
    }

    static std::vector<T> read(byte_reader& in) {
        std::vector<T> values;
        if constexpr (detail::fixed_number<T>) {
            const std::size_t count = in.read_count(sizeof(T), "elements");
            const std::span<const std::byte> bytes = detail::read_numbers<T>(in, count);
            values.resize(count);
            std::copy(bytes.begin(), bytes.end(), reinterpret_cast<std::byte*>(values.data()));
        } else {
            // Each element must take at least one byte, so elements such as std::monostate are not supported.
            for (std::size_t left = in.read_count(1, "elements"); left > 0; --left) {
                values.push_back(read_value<T>(in));
            }
        }
        return values;
    }

    static void skip(byte_reader& in) {
        std::size_t left = in.read_count(1, "elements");
        if constexpr (detail::fixed_number<T>) {
            static_cast<void>(in.read_raw(left * sizeof(T)));
        } else {
            for (; left > 0; --left) {
                detail::skip_value<T>(in);
            }
        }
    }
};

template <byte_value T>
struct value_bytes<std::optional<T>> {
    static void write(byte_writer& out, const std::optional<T>& value) {
        write_value(out, value.has_value());
        if (value) {
            write_value(out, *value);
        }
    }

    static std::optional<T> read(byte_reader& in) {
        if (!read_value<bool>(in)) {
            return std::nullopt;
        }
        return read_value<T>(in);
    }
};

template <byte_value A, byte_value B>
struct value_bytes<std::pair<A, B>> {
    static void write(byte_writer& out, const std::pair<A, B>& value) {
        write_value(out, value.first);
        write_value(out, value.second);
    }

    static std::pair<A, B> read(byte_reader& in) {
        A first = read_value<A>(in);
        return {std::move(first), read_value<B>(in)};
    }
};

template <byte_value... T>
struct value_bytes<std::tuple<T...>> {
    static void write(byte_writer& out, const std::tuple<T...>& value) {
        std::apply([&](const T&... each) { (write_value(out, each), ...); }, value);
    }

    // A braced list guarantees the order of the reads.
    static std::tuple<T...> read(byte_reader& in) { return std::tuple<T...>{read_value<T>(in)...}; }
};

template <>
struct value_bytes<std::monostate> {
    static constexpr bool is_canonical = true;

    static void write(byte_writer& /*out*/, const std::monostate& /*value*/) {}

    static std::monostate read(byte_reader& /*in*/) { return {}; }
};

template <byte_value T, std::size_t N>
    requires std::default_initializable<T>
struct value_bytes<std::array<T, N>> {
    static void write(byte_writer& out, const std::array<T, N>& values) {
        if constexpr (detail::fixed_number<T>) {
            detail::write_numbers<T>(out, values);
        } else {
            for (const T& each : values) {
                write_value(out, each);
            }
        }
    }

    static std::array<T, N> read(byte_reader& in) {
        std::array<T, N> values{};
        if constexpr (detail::fixed_number<T>) {
            const std::span<const std::byte> bytes = detail::read_numbers<T>(in, N);
            std::copy(bytes.begin(), bytes.end(), reinterpret_cast<std::byte*>(values.data()));
        } else {
            for (T& each : values) {
                each = read_value<T>(in);
            }
        }
        return values;
    }
};

namespace detail {

template <class T>
concept declared_canonical = T::is_canonical;

template <class T>
concept memberwise_struct = T::is_memberwise && !has_byte_members<T>;

template <class T>
[[nodiscard]] constexpr bool is_canonical() noexcept {
    if constexpr (std::is_scalar_v<T> || declared_canonical<T> || declared_canonical<value_bytes<T>>) {
        return true;
    } else if constexpr (memberwise_struct<T> || has_byte_members<T>) {
        return false;
    } else {
        return []<class... Parts>(part_list<Parts...> /*parts*/) {
            return sizeof...(Parts) > 0 && (is_canonical<std::remove_cv_t<Parts>>() && ...);
        }(compared_parts<T>());
    }
}

/// Returns true if T has a floating-point part, or is a class that may hide one. `Enclosing` ends the search in a type
/// that contains itself.
template <class T, class... Enclosing, class... Parts>
[[nodiscard]] constexpr bool finds_floats(part_list<Parts...> /*parts*/) noexcept {
    if constexpr (std::is_same_v<T, std::string_view> || (std::is_same_v<T, Enclosing> || ...)) {
        return false;
    } else if constexpr (sizeof...(Parts) > 0) {
        return (finds_floats<std::remove_cvref_t<Parts>, T, Enclosing...>(
                    compared_parts<std::remove_cvref_t<Parts>>()) ||
                ...);
    } else {
        return std::is_floating_point_v<T> || !is_canonical<T>();
    }
}

template <class T>
concept may_hold_floats = finds_floats<void>(part_list<T>());

/// Returns true if T has a part whose write() may differ from the bytes that its read() got, without telling the reader
/// (byte_reader::foreign_flag()).
template <class T, class... Enclosing, class... Parts>
[[nodiscard]] constexpr bool finds_opaque_part(part_list<Parts...> /*parts*/) noexcept {
    if constexpr ((std::is_same_v<T, Enclosing> || ...) || is_canonical<T>()) {
        return false;
    } else if constexpr (sizeof...(Parts) == 0 || has_byte_members<T>) {
        return !std::is_same_v<T, std::tuple<>>;
    } else {
        return (finds_opaque_part<std::remove_cvref_t<Parts>, T, Enclosing...>(
                    compared_parts<std::remove_cvref_t<Parts>>()) ||
                ...);
    }
}

template <class T>
concept has_opaque_part = finds_opaque_part<T>(compared_parts<T>());

/// Returns function(), which compares or hashes values of type T. The result is the same in each floating-point mode.
template <class T, class Function>
auto comparing(Function function) {
    if constexpr (may_hold_floats<T>) {
        return in_standard_mode(function);
    } else {
        return function();
    }
}

/// Like `Compare`, for a Key and anything that is comparable with it, but the same in each floating-point mode.
template <class Key, class Compare>
struct key_compare {
    using is_transparent = void;

    template <class A, class B>
    [[nodiscard]] bool operator()(const A& a, const B& b) const {
        if constexpr (may_hold_floats<Key>) {
            return in_standard_mode([&]() -> bool { return Compare()(a, b); });
        } else {
            return Compare()(a, b);
        }
    }
};

template <class Key>
using key_less = key_compare<Key, std::less<>>;

template <class Key>
using key_equal = key_compare<Key, std::equal_to<>>;

/// False if the value is or contains NaN, which is not equal to itself and so can be neither found nor joined.
template <class T>
[[nodiscard]] bool is_ordered(const T& value) {
    if constexpr (!may_hold_floats<T>) {
        return true;
    } else if constexpr (std::floating_point<T>) {
        return value_bytes<T>::canonical(value) != value_bytes<T>::nan;
    } else if constexpr (memberwise_struct<T>) {
        bool all = true;
        value_bytes<T>::for_each_member(value,
                                        [&](const auto& each) { all = all && detail::is_ordered(each); });
        return all;
    } else if constexpr (std::derived_from<compared_parts<T>, part_list<>>) {
        if constexpr (std::equality_comparable<T>) {
            return std::equal_to<>()(value, value);
        } else {
            return true;
        }
    } else if constexpr (requires { value.begin(); }) {
        return std::all_of(value.begin(), value.end(),
                           [](const auto& each) { return detail::is_ordered(each); });
    } else if constexpr (requires { value.has_value(); }) {
        return !value || detail::is_ordered(*value);
    } else if constexpr (requires { value.index(); }) {
        return std::visit([](const auto& held) { return detail::is_ordered(held); }, value);
    } else if constexpr (requires { value.count(); }) {
        return detail::is_ordered(value.count());
    } else if constexpr (requires { value.time_since_epoch(); }) {
        return detail::is_ordered(value.time_since_epoch());
    } else {
        return std::apply([](const auto&... each) { return (detail::is_ordered(each) && ...); }, value);
    }
}

/// True for std::set and std::map in ascending order. Tests for member types, to avoid including <set> and <map>.
template <class T>
concept ordered_container = requires { typename T::insert_return_type; } &&
                            std::same_as<typename T::key_compare, std::less<typename T::key_type>> &&
                            byte_value<typename T::key_type> && std::totally_ordered<typename T::key_type>;

/// True for std::unordered_set and std::unordered_map, if their keys can be sorted.
template <class T>
concept unordered_container =
    requires {
        typename T::insert_return_type;
        typename T::hasher;
    } &&
    (std::same_as<typename T::key_equal, std::equal_to<typename T::key_type>> ||
     std::same_as<typename T::key_equal, std::equal_to<>>) &&
    byte_value<typename T::key_type> && std::totally_ordered<typename T::key_type>;

template <class T>
concept keyed_container = !has_byte_members<T> && (ordered_container<T> || unordered_container<T>);

/// Calls visit(entry) for the entries of a set or map, in the order of their keys.
template <keyed_container Container, class Visit>
void for_each_ascending(const Container& entries, Visit visit) {
    if constexpr (ordered_container<Container>) {
        for (const auto& each : entries) {
            visit(each);
        }
    } else {
        std::vector<const typename Container::value_type*> sorted;
        sorted.reserve(entries.size());
        for (const auto& each : entries) {
            sorted.push_back(&each);
        }
        std::sort(sorted.begin(), sorted.end(), [](const auto* a, const auto* b) {
            const key_less<typename Container::key_type> less;
            if constexpr (requires { typename Container::mapped_type; }) {
                return less(a->first, b->first);
            } else {
                return less(*a, *b);
            }
        });
        for (const auto* each : sorted) {
            visit(*each);
        }
    }
}

/// Reads a set or map, whose keys must be in ascending order. Refuses NaN, which cannot be ordered.
template <class Container, class Key, class ReadEntry>
[[nodiscard]] Container read_ascending(byte_reader& in, ReadEntry&& read_entry) {
    static_assert(expect_portable_order<Key>());
    Container made;
    const Key* previous = nullptr;
    for (std::size_t left = in.read_count(1, "elements"); left > 0; --left) {
        const std::size_t at = in.position();
        Key key = read_value<Key>(in);
        if (!detail::is_ordered(key) || (previous != nullptr && !key_less<Key>()(*previous, key))) {
            byte_reader::fail_at(at, "keys in ascending order, each once");
        }
        // The container compares the keys, too.
        previous = comparing<Key>([&] { return &read_entry(made, std::move(key)); });
    }
    return made;
}

} // namespace detail

template <detail::keyed_container Set>
    requires std::same_as<typename Set::key_type, typename Set::value_type>
struct value_bytes<Set> {
    using key_type = typename Set::key_type;

    static void write(byte_writer& out, const Set& values) {
        static_assert(detail::expect_portable_order<key_type>());
        out.write_varint(values.size());
        detail::for_each_ascending(values, [&](const key_type& each) { write_value(out, each); });
    }

    static Set read(byte_reader& in) {
        return detail::read_ascending<Set, key_type>(in, [](Set& values, key_type key) -> const key_type& {
            return *values.insert(values.end(), std::move(key));
        });
    }

    static void skip(byte_reader& in) {
        for (std::size_t left = in.read_count(1, "elements"); left > 0; --left) {
            detail::skip_value<key_type>(in);
        }
    }
};

template <detail::keyed_container Map>
    requires byte_value<typename Map::mapped_type>
struct value_bytes<Map> {
    using key_type = typename Map::key_type;

    static void write(byte_writer& out, const Map& values) {
        static_assert(detail::expect_portable_order<key_type>());
        out.write_varint(values.size());
        detail::for_each_ascending(values, [&](const auto& entry) {
            write_value(out, entry.first);
            write_value(out, entry.second);
        });
    }

    static Map read(byte_reader& in) {
        return detail::read_ascending<Map, key_type>(in, [&in](Map& values, key_type key) -> const key_type& {
            return values
                .emplace_hint(values.end(), std::move(key), read_value<typename Map::mapped_type>(in))
                ->first;
        });
    }

    static void skip(byte_reader& in) {
        for (std::size_t left = in.read_count(1, "elements"); left > 0; --left) {
            detail::skip_value<key_type>(in);
            detail::skip_value<typename Map::mapped_type>(in);
        }
    }
};

template <byte_value... T>
struct value_bytes<std::variant<T...>> {
    static void write(byte_writer& out, const std::variant<T...>& value) {
        out.write_varint(value.index());
        std::visit([&](const auto& held) { write_value(out, held); }, value);
    }

    static std::variant<T...> read(byte_reader& in) {
        return read_alternative(in, in.read_varint(sizeof...(T) - 1, "a variant index"),
                                std::index_sequence_for<T...>());
    }

private:
    template <std::size_t... Index>
    static std::variant<T...> read_alternative(byte_reader& in, std::uint64_t wanted,
                                               std::index_sequence<Index...> /*all*/) {
        std::optional<std::variant<T...>> made;
        ((Index == wanted ? static_cast<void>(made.emplace(std::in_place_index<Index>, read_value<T>(in)))
                          : static_cast<void>(0)),
         ...);
        return std::move(*made);
    }
};

namespace detail {

/// Defined in convert.hpp.
template <class... Functions>
class converter;

} // namespace detail

/// A type that writes exactly the bytes that it has read, in all releases: a number, a string, or a container of such
/// types. A class, or its value_bytes, can promise this with `static constexpr bool is_canonical = true`. CRDTs then
/// save the work of keeping its writer's bytes (kept.hpp).
template <class T>
concept canonical_value = detail::is_canonical<T>();

/// Like write_value(), for bytes that an earlier release may read: see byte_writer::marking_defaults.
template <byte_value T>
void write_marked(byte_writer& out, const T& value) {
    if constexpr (canonical_value<T>) {
        write_value(out, value);
    } else {
        const byte_writer::marking_defaults scope(out);
        write_value(out, value);
    }
}

namespace detail {

template <class T>
[[nodiscard]] std::vector<std::byte> own_bytes(const T& value) {
    byte_writer out;
    write_marked(out, value);
    return out.take();
}

template <class T>
inline constexpr bool is_list = false;

template <class T>
inline constexpr bool is_list<std::vector<T>> = true;

template <class T, std::size_t Size>
inline constexpr bool is_list<std::array<T, Size>> = true;

template <class T>
inline constexpr bool is_optional = false;

template <class T>
inline constexpr bool is_optional<std::optional<T>> = true;

/// Returns own_bytes(a) == own_bytes(b). Encodes only the parts whose structure is unknown.
template <class T>
[[nodiscard]] bool same_bytes(const T& a, const T& b) {
    if constexpr (std::floating_point<T>) {
        return value_bytes<T>::canonical(a) == value_bytes<T>::canonical(b);
    } else if constexpr (std::is_scalar_v<T> || std::same_as<T, std::string>) {
        return a == b;
    } else if constexpr (memberwise_struct<T>) {
        return value_bytes<T>::equal_at_end(a, b) == value_bytes<T>::member_count();
    } else if constexpr (is_list<T>) {
        using element = typename T::value_type;
        if constexpr (fixed_number<element>) {
            if (a.size() == b.size() &&
                (a.empty() || std::memcmp(a.data(), b.data(), a.size() * sizeof(element)) == 0)) {
                return true;
            }
        }
        return std::equal(a.begin(), a.end(), b.begin(), b.end(),
                          [](const element& x, const element& y) { return detail::same_bytes(x, y); });
    } else if constexpr (is_optional<T>) {
        return a && b ? detail::same_bytes(*a, *b) : !a == !b;
    } else if constexpr (keyed_container<T>) {
        return a.size() == b.size() && (a.empty() || own_bytes(a) == own_bytes(b));
    } else {
        return own_bytes(a) == own_bytes(b);
    }
}

/// Like ==, but compares bytes if there is no such operator, or if it may compare floating-point numbers. So NaN is the
/// same as itself, and no subnormal number is the same as zero.
template <class T>
[[nodiscard]] bool same_value(const T& a, const T& b) {
    if constexpr (!byte_value<T>) {
        return a == b;
    } else if constexpr (may_hold_floats<T> || !std::equality_comparable<T>) {
        return detail::same_bytes(a, b);
    } else {
        return a == b;
    }
}

} // namespace detail

/// Version of the encoding. encode() writes it as the first byte.
inline constexpr std::uint8_t bytes_version = 1;

namespace detail {

/// Like encode(), for bytes that are never hashed. It also marks the structs inside a class with a write() of its own.
template <byte_value T>
[[nodiscard]] std::vector<std::byte> encode_message(const T& value) {
    byte_writer out;
    out.write_byte(bytes_version);
    write_marked(out, value);
    return out.take();
}

} // namespace detail

/// Appends the version and the canonical bytes of `value` to `out`. An earlier release can decode a struct, or a
/// container of structs, as long as the members that it does not know have their defaults.
template <byte_value T>
void encode(byte_writer& out, const T& value) {
    out.write_byte(bytes_version);
    if constexpr (has_byte_members<T>) {
        // The state of a CRDT is hashed. It marks only its kept values.
        write_value(out, value);
    } else {
        write_marked(out, value);
    }
}

template <byte_value T>
[[nodiscard]] std::vector<std::byte> encode(const T& value) {
    byte_writer out;
    encode(out, value);
    return out.take();
}

/// Decodes a value from all of `data`. Throws decode_error.
template <byte_value T>
[[nodiscard]] T decode(const byte_source& data, unknown_members unknown = unknown_members::refuse) {
    byte_reader in(data, unknown);
    const std::uint8_t version = in.read_byte();
    if (version != bytes_version) {
        byte_reader::refuse_version(version);
    }
    T value = read_value<T>(in);
    in.expect_end();
    return value;
}

/// A hash of the canonical bytes, the same on all machines. Not secure against deliberate collisions.
template <byte_value T>
[[nodiscard]] std::uint64_t bytes_hash(const T& value);

[[nodiscard]] std::uint64_t hash_bytes(std::span<const std::byte> data) noexcept;

template <byte_value T>
std::uint64_t bytes_hash(const T& value) {
    byte_writer out;
    write_value(out, value);
    return hash_bytes(out.bytes());
}

} // namespace phoenix::crdt
