// Sorts the keys of hash tables for serialization, digests and all other output that must not depend on hash order.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/detail/short_vector.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {
class shared_string;
class short_string;
} // namespace phoenix::crdt

namespace phoenix::crdt::detail {

template <class Value>
void expect_ordered(const char* call, const Value& value) {
    if (!detail::is_ordered(value)) {
        throw_error(errc::invalid_operation, std::string(call) + ": expected a number, found NaN");
    }
}

template <class Value>
[[nodiscard]] Value read_ordered(byte_reader& in) {
    const std::size_t at = in.position();
    Value value = read_value<Value>(in);
    if (!detail::is_ordered(value)) {
        byte_reader::fail_at(at, "a number, found NaN");
    }
    return value;
}

template <class Key>
class ascending_reader {
    static_assert(expect_portable_order<Key>());

public:
    [[nodiscard]] const Key& next(byte_reader& in) {
        const std::size_t at = in.position();
        Key key = read_ordered<Key>(in);
        if (previous_ && !key_less<Key>()(*previous_, key)) {
            byte_reader::fail_at(at, "keys in ascending order, each once");
        }
        return previous_.emplace(std::move(key));
    }

private:
    std::optional<Key> previous_;
};

/// Packs the eight bytes that begin at `at` into a big-endian integer. Bytes after the end of the text are zero.
[[nodiscard]] inline std::uint64_t rank_bytes(std::string_view text, std::size_t at) noexcept {
    const std::string_view rest = text.substr(std::min(at, text.size()));
    std::uint64_t head = 0;
    if (rest.size() >= sizeof head) {
        std::memcpy(&head, rest.data(), sizeof head);
        return std::endian::native == std::endian::little ? std::byteswap(head) : head;
    }
    int shift = 64;
    for (const char each : rest) {
        head |= std::uint64_t{static_cast<unsigned char>(each)} << (shift -= 8);
    }
    return head;
}

/// True for Phoenix's strings and the standard ones. A class that merely converts to a string may have another order.
template <class Key>
inline constexpr bool is_ordered_as_text =
    std::same_as<Key, std::string> || std::same_as<Key, std::string_view> ||
    std::same_as<Key, short_string> || std::same_as<Key, shared_string>;

// The sorts take pointers without a type, so that they are compiled once.

struct ranked_entry {
    std::uint64_t rank;
    const void* entry;
};

void sort_by_rank(std::span<ranked_entry> entries) noexcept;

/// Overwrites the ranks.
void sort_by_text(std::span<ranked_entry> entries, std::string_view (*text_of)(const void* entry));

/// A range of `const Entry*`.
template <class Entry>
struct entry_pointers {
    struct iterator {
        [[nodiscard]] const Entry* operator*() const noexcept { return static_cast<const Entry*>(at->entry); }

        void operator++() noexcept { ++at; }

        bool operator==(const iterator&) const = default;

        const ranked_entry* at;
    };

    [[nodiscard]] iterator begin() const noexcept { return {all.begin()}; }

    [[nodiscard]] iterator end() const noexcept { return {all.end()}; }

    short_vector<ranked_entry, 4> all;
};

/// Pointers to the entries of a table, sorted by KeyOf()(entry). Valid until the table changes.
template <class Table, class KeyOf>
[[nodiscard]] entry_pointers<typename Table::value_type> sorted_entries(const Table& table, KeyOf key) {
    using entry = typename Table::value_type;
    using key_type = std::remove_cvref_t<decltype(key(std::declval<const entry&>()))>;
    static_assert(expect_portable_order<const key_type&>());
    constexpr bool is_integer = std::integral<key_type> && sizeof(key_type) <= sizeof(std::uint64_t);
    entry_pointers<entry> sorted;
    sorted.all.reserve(table.size());
    for (const entry& each : table) {
        std::uint64_t rank = 0;
        if constexpr (is_integer) {
            // The sign bit is flipped, so that negative numbers come first.
            rank = static_cast<std::uint64_t>(key(each)) ^ std::uint64_t{std::is_signed_v<key_type>} << 63;
        }
        sorted.all.push_back({rank, &each});
    }
    if (sorted.all.size() < 2) {
        return sorted;
    }
    const std::span<ranked_entry> all(sorted.all.begin(), sorted.all.size());
    if constexpr (is_integer) {
        sort_by_rank(all);
    } else if constexpr (is_ordered_as_text<key_type>) {
        sort_by_text(all, [](const void* each) -> std::string_view {
            return KeyOf()(*static_cast<const entry*>(each));
        });
    } else {
        std::sort(all.data(), all.data() + all.size(), [&](const ranked_entry& a, const ranked_entry& b) {
            return key_less<key_type>()(key(*static_cast<const entry*>(a.entry)),
                                        key(*static_cast<const entry*>(b.entry)));
        });
    }
    return sorted;
}

template <class Set>
[[nodiscard]] auto sorted_keys(const Set& set) {
    return sorted_entries(set, [](const auto& key) -> const auto& { return key; });
}

template <class Set>
void write_keys(byte_writer& out, const Set& set) {
    out.write_varint(set.size());
    for (const auto* each : sorted_keys(set)) {
        write_value(out, *each);
    }
}

template <class Set>
[[nodiscard]] Set read_keys(byte_reader& in) {
    Set made;
    ascending_reader<typename Set::key_type> keys;
    for (std::size_t left = in.read_count(1, "elements"); left > 0; --left) {
        made.insert(keys.next(in));
    }
    return made;
}

} // namespace phoenix::crdt::detail
