// Writes the value of an object as JSON, for `phoenix-admin get`. docs/operating/admin.md describes the output.
//
//   json_writer out(bytes_max);
//   write_json(out, prices);
//   out.take();                               // {"coffee":4,"tea":3}
//
// Each registered type compiles write_json(), so it must accept all types, and leaves all work to json_writer.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/replication/detail/shape.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication::detail {

/// Each function throws errc::limit_exceeded once the text is too long.
class json_writer {
public:
    enum class collection : std::uint8_t {
        list,
        /// An array whose elements are sorted by their texts, so that equal states have equal texts.
        set,
        /// An object. Its items are names and values in turn.
        fields,
        /// Like `fields`, but sorted. It is an array of pairs if a key is an array or an object.
        map,
    };

    explicit json_writer(std::size_t bytes_max);
    json_writer(const json_writer&) = delete;
    json_writer& operator=(const json_writer&) = delete;
    ~json_writer();

    void add_null();
    void add_bool(bool value);
    void add_signed(std::int64_t number);
    void add_unsigned(std::uint64_t number);
    /// JSON has no numbers for NaN and the infinities, so they become strings.
    void add_real(double number);
    void add_real(float number);
    /// A text that is not UTF-8 becomes {"hex":"0x..."}.
    void add_string(std::string_view text);
    /// Stands for a value that cannot be shown: {"type":"...","bytes":...}.
    void add_opaque(std::string_view type, std::size_t bytes);

    void begin(collection kind);
    void end();

    /// Precondition: exactly one value is complete.
    [[nodiscard]] std::string take();

private:
    struct level;

    void add(std::string text);

    /// The first level holds the result.
    std::vector<level> levels_;
    std::size_t bytes_left_;
};

/// Shows the messages of a crdt::encoded. A specialization has `static bool write(json_writer&, const Message&)`, which
/// returns false without writing if it cannot.
template <class Message>
struct message_json {
    [[nodiscard]] static bool write(json_writer& /*out*/, const Message& /*message*/) noexcept {
        return false;
    }
};

template <class T>
[[gnu::cold]] void write_json(json_writer& out, const T& value);

template <class T>
[[gnu::cold]] void write_opaque(json_writer& out, const T& value) {
    crdt::byte_writer bytes;
    if constexpr (crdt::byte_value<T>) {
        crdt::write_value(bytes, value);
    }
    out.add_opaque(name_of<T>(), bytes.size());
}

template <class Range>
[[gnu::cold]] void write_elements(json_writer& out, const Range& range) {
    using item = std::remove_cvref_t<decltype(*range.begin())>;
    using enum json_writer::collection;
    constexpr bool is_pair = requires(item each) { each.second; };
    constexpr bool is_library_map =
        qualified_name<Range>().starts_with("phoenix::") && qualified_name<Range>().contains("map");
    constexpr bool is_map = is_library_map || (is_pair && requires { typename Range::mapped_type; });
    constexpr bool is_set = requires(item each) { range.contains(each); };
    out.begin(is_map ? map : is_set ? set : list);
    for (const auto& each : range) {
        if constexpr (is_map) {
            const auto& [key, value] = each;
            detail::write_json(out, key);
            detail::write_json(out, value);
        } else {
            detail::write_json(out, each);
        }
    }
    out.end();
}

template <class Struct, std::size_t... Index>
[[gnu::cold]] void write_members(json_writer& out, [[maybe_unused]] const Struct& value,
                                 std::index_sequence<Index...> /*members*/) {
    out.begin(json_writer::collection::fields);
    ((out.add_string(member_name<Struct, Index>()), detail::write_json(out, boost::pfr::get<Index>(value))),
     ...);
    out.end();
}

/// Writes the fields of a record or a composite. `get` takes a pointer to a member.
template <class Struct, class Get>
[[gnu::cold]] void write_fields(json_writer& out, Get get) {
    out.begin(json_writer::collection::fields);
    std::apply(
        [&](auto... each) { ((out.add_string(each.name), detail::write_json(out, get(each.member))), ...); },
        Struct::fields());
    out.end();
}

/// Writes a class of Phoenix through its reads. Those of a user's class may mean anything.
template <class T>
[[gnu::cold]] void write_library_json(json_writer& out, const T& state) {
    if constexpr (requires { typename T::kept_type; }) {
        detail::write_json(out, *state);
    } else if constexpr (requires {
                             T::from_bytes(state.bytes());
                             *state;
                         }) {
        using message = std::remove_cvref_t<decltype(*state)>;
        if (!message_json<message>::write(out, *state)) {
            out.add_opaque(name_of<message>(), state.bytes().size());
        }
    } else if constexpr (requires { state->fields(); }) {
        write_fields<std::remove_cvref_t<decltype(*state)>>(
            out, [&](auto member) -> const auto& { return (*state).*member; });
    } else if constexpr (requires { typename T::struct_type; }) {
        write_fields<typename T::struct_type>(
            out, [&](auto member) -> decltype(auto) { return state.at(member); });
    } else if constexpr (requires { state.values(); }) {
        out.begin(json_writer::collection::set);
        for (const auto& each : state.values()) {
            detail::write_json(out, each);
        }
        out.end();
    } else if constexpr (requires { state.value(); }) {
        detail::write_json(out, state.value());
    } else if constexpr (requires { state.get(); }) {
        detail::write_json(out, state.get());
    } else if constexpr (requires { state.is_enabled(); }) {
        out.add_bool(state.is_enabled());
    } else if constexpr (requires { std::string_view(state.text()); }) {
        out.add_string(state.text());
    } else if constexpr (requires { *state.begin(); }) {
        write_elements(out, state);
    } else {
        write_opaque(out, state);
    }
}

/// Writes a class of the standard library.
template <class T>
[[gnu::cold]] void write_standard_json(json_writer& out, const T& value) {
    if constexpr (std::same_as<T, std::monostate>) {
        out.add_null();
    } else if constexpr (requires {
                             value.has_value();
                             *value;
                         }) {
        value.has_value() ? detail::write_json(out, *value) : out.add_null();
    } else if constexpr (requires { value.valueless_by_exception(); }) {
        std::visit([&](const auto& held) { detail::write_json(out, held); }, value);
    } else if constexpr (requires { *value.begin(); }) {
        write_elements(out, value);
    } else if constexpr (requires { std::tuple_size<T>::value; }) {
        out.begin(json_writer::collection::list);
        std::apply([&](const auto&... each) { (detail::write_json(out, each), ...); }, value);
        out.end();
    } else if constexpr (requires { value.time_since_epoch(); }) {
        detail::write_json(out, value.time_since_epoch());
    } else if constexpr (requires { typename T::period; }) {
        detail::write_json(out, value.count());
    } else {
        write_opaque(out, value);
    }
}

template <class T>
void write_json(json_writer& out, const T& value) {
    if constexpr (std::same_as<T, bool>) {
        out.add_bool(value);
    } else if constexpr (std::same_as<T, char>) {
        out.add_unsigned(static_cast<unsigned char>(value));
    } else if constexpr (std::signed_integral<T>) {
        out.add_signed(value);
    } else if constexpr (std::unsigned_integral<T> || std::same_as<T, crdt::node_id>) {
        out.add_unsigned(value);
    } else if constexpr (std::same_as<T, float> || std::same_as<T, double>) {
        out.add_real(value);
    } else if constexpr (std::is_enum_v<T>) {
        detail::write_json(out, std::to_underlying(value));
    } else if constexpr (std::is_pointer_v<T>) {
        value != nullptr ? detail::write_json(out, *value) : out.add_null();
    } else if constexpr (std::is_convertible_v<const T&, std::string_view>) {
        out.add_string(value);
    } else if constexpr (qualified_name<T>().starts_with("std::")) {
        write_standard_json(out, value);
    } else if constexpr (qualified_name<T>().starts_with("phoenix::crdt::") ||
                         is_library_class(qualified_name<T>())) {
        write_library_json(out, value);
    } else if constexpr (requires {
                             requires !std::same_as<std::remove_cvref_t<decltype(value.observe())>, T>;
                         }) {
        detail::write_json(out, value.observe());
    } else if constexpr (crdt::detail::memberwise_struct<T>) {
        write_members(out, value, std::make_index_sequence<boost::pfr::tuple_size_v<T>>());
    } else {
        write_opaque(out, value);
    }
}

} // namespace phoenix::replication::detail
