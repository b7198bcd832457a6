// Encodes an edited value together with the unknown members in its old bytes. kept::update() documents the rules.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <tuple>
#include <typeindex>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt::detail {

template <class T>
struct encoded_part {
    T value;
    std::span<const std::byte> bytes;
};

/// Reads a value, skipping unknown members. The bytes of the result point into the input.
template <class T>
[[nodiscard]] encoded_part<T> read_part(byte_reader& in) {
    byte_reader ahead = in.skipping_unknown_members();
    return {read_value<T>(ahead), in.read_raw(ahead.position() - in.position())};
}

/// The structure of an encoding, into which it points. Parts of canonical types are left out.
struct outline {
    enum class kind : std::uint8_t { structure, list, container, opaque };

    /// Identifies this part within its parent: a position or a key.
    std::vector<std::byte> place = {};
    std::type_index type = typeid(void);
    kind form = kind::container;
    std::span<const std::byte> bytes = {};
    /// This release's own encoding of the part.
    std::vector<std::byte> known = {};
    std::vector<outline> parts = {};

    /// For a struct: the numbers of all members and of the defaults at their end (memberwise.hpp).
    std::uint64_t members = 0;
    std::uint64_t defaults = 0;
    /// For a struct: the bytes of the known members, and those of the others unless they all have their defaults.
    std::span<const std::byte> head = {};
    std::span<const std::byte> tail = {};
};

/// Writes `after` with the unknown members of `before`. Throws errc::unknown_members.
void graft(byte_writer& out, const outline& before, const outline& after);

/// Reads a T, and adds it to the parts of `parent`.
template <class T>
void add_outline(outline& parent, byte_reader& in, const auto& place);

template <class T>
void outline_parts(outline& whole, byte_reader& in, const T& value) {
    [[maybe_unused]] std::uint64_t index = 0;
    if constexpr (memberwise_struct<T>) {
        whole.form = outline::kind::structure;
        whole.members = in.read_varint();
        byte_reader members = in.read_frame();
        whole.defaults = in.read_varint();
        byte_reader start = members;
        value_bytes<T>::for_each_member(value, [&]<class Member>(const Member& /*member*/) {
            if (index < whole.members) {
                detail::add_outline<Member>(whole, members, index++);
            }
        });
        whole.head = start.read_raw(members.position() - start.position());
        if (whole.members - whole.defaults > index) {
            whole.tail = members.read_raw(members.remaining());
        }
    } else if constexpr (keyed_container<T>) {
        for (std::uint64_t left = in.read_varint(); left > 0; --left) {
            byte_reader ahead = in;
            const auto key = own_bytes(read_value<typename T::key_type>(ahead));
            detail::add_outline<typename T::key_type>(whole, in, std::pair(false, key));
            if constexpr (requires { typename T::mapped_type; }) {
                detail::add_outline<typename T::mapped_type>(whole, in, std::pair(true, key));
            }
        }
    } else if constexpr (!has_byte_members<T> && requires {
                             std::tuple_size<T>::value;
                             std::get<0>(value);
                         }) {
        std::apply([&]<class... Part>(
                       const Part&... /*parts*/) { (detail::add_outline<Part>(whole, in, index++), ...); },
                   value);
    } else {
        whole.form = outline::kind::opaque;
    }
}

template <class T>
void outline_parts(outline& whole, byte_reader& in, const std::optional<T>& /*value*/) {
    if (read_value<bool>(in)) {
        detail::add_outline<T>(whole, in, true);
    }
}

template <class... T>
void outline_parts(outline& whole, byte_reader& in, const std::variant<T...>& value) {
    const std::uint64_t index = in.read_varint();
    std::visit([&]<class Held>(const Held& /*held*/) { detail::add_outline<Held>(whole, in, index); }, value);
}

template <class T>
void outline_parts(outline& whole, byte_reader& in, const std::vector<T>& /*value*/) {
    whole.form = outline::kind::list;
    const std::uint64_t size = in.read_varint();
    for (std::uint64_t index = 0; index < size; ++index) {
        detail::add_outline<T>(whole, in, index);
    }
}

/// The result points into the bytes of `in`, which must skip unknown members.
template <class T>
[[nodiscard]] outline read_outline(byte_reader& in) {
    byte_reader inside = in;
    const encoded_part<T> found = read_part<T>(in);
    outline made{.type = typeid(T), .bytes = found.bytes, .known = own_bytes(found.value)};
    detail::outline_parts(made, inside, found.value);
    return made;
}

template <class T>
void add_outline([[maybe_unused]] outline& parent, byte_reader& in, [[maybe_unused]] const auto& place) {
    if constexpr (canonical_value<T>) {
        static_cast<void>(read_value<T>(in));
    } else {
        parent.parts.emplace_back(read_outline<T>(in)).place = own_bytes(place);
    }
}

/// Precondition: `old` is a valid encoding of a T. Throws errc::unknown_members.
template <class T>
void graft(byte_writer& out, std::span<const std::byte> old, const T& edited) {
    const std::vector<std::byte> bytes = own_bytes(edited);
    byte_reader before(old, unknown_members::skip);
    byte_reader after(bytes, unknown_members::skip);
    detail::graft(out, read_outline<T>(before), read_outline<T>(after));
}

} // namespace phoenix::crdt::detail
