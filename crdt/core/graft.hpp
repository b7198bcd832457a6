// Encodes an edited value together with the unknown members in its old bytes. kept::update() documents the rules.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <tuple>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt::detail {

/// Returns, for each element of a list after an edit, its index before the edit; nothing if it is new.
[[nodiscard]] std::vector<std::optional<std::size_t>>
match_elements(std::span<const std::vector<std::byte>> before, std::span<const std::vector<std::byte>> after);

[[noreturn]] void refuse_graft();

template <class T>
[[nodiscard]] std::vector<std::byte> own_bytes(const T& value) {
    byte_writer out;
    write_value(out, value);
    return out.take();
}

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

/// Precondition: `old` is a valid encoding of a T.
template <class T>
void graft(byte_writer& out, std::span<const std::byte> old, const T& edited);

template <class T>
void graft_next(byte_writer& out, byte_reader& old, const T& edited) {
    detail::graft(out, read_part<T>(old).bytes, edited);
}

template <class T>
void graft_struct(byte_writer& out, byte_reader& old, const T& edited) {
    std::uint64_t left = old.read_varint();
    byte_reader members = old.read_frame();
    out.write_varint(std::max<std::uint64_t>(left, value_bytes<T>::member_count()));
    out.write_frame([&] {
        value_bytes<T>::for_each_member(edited, [&](const auto& member) {
            if (left > 0) {
                --left;
                detail::graft_next(out, members, member);
            } else {
                write_value(out, member);
            }
        });
        out.write_raw(members.read_raw(members.remaining()));
    });
}

template <class Map>
void graft_map(byte_writer& out, byte_reader& old, const Map& edited) {
    std::vector<std::pair<encoded_part<typename Map::key_type>, std::span<const std::byte>>> entries;
    for (std::uint64_t left = old.read_varint(); left > 0; --left) {
        auto key = read_part<typename Map::key_type>(old);
        entries.emplace_back(std::move(key), read_part<typename Map::mapped_type>(old).bytes);
    }
    out.write_varint(edited.size());
    auto next = entries.begin();
    for_each_ascending(edited, [&](const auto& entry) {
        while (next != entries.end() && next->first.value < entry.first) {
            ++next;
        }
        if (next != entries.end() && next->first.value == entry.first) {
            out.write_raw(next->first.bytes);
            detail::graft(out, next->second, entry.second);
        } else {
            write_value(out, entry.first);
            write_value(out, entry.second);
        }
    });
}

template <class T>
void graft_parts(byte_writer& out, byte_reader& old, const T& edited) {
    if constexpr (memberwise_struct<T>) {
        detail::graft_struct(out, old, edited);
    } else if constexpr (keyed_container<T> && requires { typename T::mapped_type; }) {
        detail::graft_map(out, old, edited);
    } else if constexpr (!has_byte_members<T> && requires {
                             std::tuple_size<T>::value;
                             std::get<0>(edited);
                         }) {
        std::apply([&](const auto&... each) { (detail::graft_next(out, old, each), ...); }, edited);
    } else {
        refuse_graft();
    }
}

template <class T>
void graft_parts(byte_writer& out, byte_reader& old, const std::optional<T>& edited) {
    if (!read_value<bool>(old) || !edited) {
        return write_value(out, edited);
    }
    write_value(out, true);
    detail::graft_next(out, old, *edited);
}

template <class... T>
void graft_parts(byte_writer& out, byte_reader& old, const std::variant<T...>& edited) {
    if (old.read_varint() != edited.index()) {
        return write_value(out, edited);
    }
    out.write_varint(edited.index());
    std::visit([&](const auto& held) { detail::graft_next(out, old, held); }, edited);
}

template <class T>
void graft_parts(byte_writer& out, byte_reader& old, const std::vector<T>& edited) {
    std::vector<std::span<const std::byte>> written;
    std::vector<std::vector<std::byte>> before;
    for (std::uint64_t left = old.read_varint(); left > 0; --left) {
        const encoded_part<T> element = read_part<T>(old);
        written.push_back(element.bytes);
        before.push_back(own_bytes(element.value));
    }
    std::vector<std::vector<std::byte>> after(edited.size());
    std::ranges::transform(edited, after.begin(), own_bytes<T>);
    const auto origins = match_elements(before, after);
    out.write_varint(edited.size());
    for (std::size_t index = 0; index < edited.size(); ++index) {
        if (const auto origin = origins[index]) {
            detail::graft(out, written[*origin], edited[index]);
        } else {
            out.write_raw(after[index]);
        }
    }
}

template <class T>
void graft(byte_writer& out, std::span<const std::byte> old, const T& edited) {
    if constexpr (canonical_value<T>) {
        write_value(out, edited);
    } else {
        byte_reader whole(old, unknown_members::skip);
        const std::vector<std::byte> before = own_bytes(read_value<T>(whole));
        if (std::ranges::equal(before, old)) {
            write_value(out, edited);
        } else if (before == own_bytes(edited)) {
            out.write_raw(old);
        } else {
            byte_reader parts(old);
            detail::graft_parts(out, parts, edited);
        }
    }
}

} // namespace phoenix::crdt::detail
