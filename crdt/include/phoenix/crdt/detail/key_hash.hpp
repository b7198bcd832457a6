// Requirements for the keys of hash tables, and the hash function for them. Hashes never affect serialized data.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/detail/hash_seed.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <type_traits>

namespace phoenix::crdt::detail {

/// Computes a 128-bit product and XORs its two halves. This spreads each input bit over the result.
[[nodiscard]] inline std::uint64_t mix(std::uint64_t value) noexcept {
    __extension__ using wide = unsigned __int128;
    const wide product = static_cast<wide>(value ^ 0x9e37'79b9'7f4a'7c15U) * 0xd6e8'feb8'6659'fd93U;
    return static_cast<std::uint64_t>(product) ^ static_cast<std::uint64_t>(product >> 64);
}

/// Uses the secret seed of the process, so that untrusted clients cannot choose colliding keys.
[[nodiscard]] std::uint64_t hash_text(std::string_view text) noexcept;

template <class Key>
struct sought_of {
    using type = const Key&;
};

template <>
struct sought_of<std::string> {
    using type = std::string_view;
};

/// The type by which a key is looked up: `const Key&`, or a view that avoids constructing a key.
template <class Key>
using sought = typename sought_of<Key>::type;

template <class Key>
struct key_hash {
    using is_avalanching = void;

    [[nodiscard]] std::size_t operator()(sought<Key> key) const {
        if constexpr (std::is_integral_v<Key> || std::is_enum_v<Key>) {
            return mix(static_cast<std::uint64_t>(key) ^ phoenix::detail::hash_seed());
        } else if constexpr (std::is_same_v<sought<Key>, std::string_view>) {
            return hash_text(key);
        } else {
            return mix(comparing<Key>([&] { return std::hash<Key>()(key); }) ^ phoenix::detail::hash_seed());
        }
    }
};

} // namespace phoenix::crdt::detail

namespace phoenix::crdt {

/// A type for keys and elements: regular, totally ordered, hashable by std::hash, and serializable.
template <class Key>
concept map_key =
    std::regular<Key> && std::totally_ordered<Key> && byte_value<Key> && requires(const Key& key) {
        { std::hash<Key>()(key) } -> std::convertible_to<std::size_t>;
    };

} // namespace phoenix::crdt
