// Sorts the keys of hash tables for serialization, digests and all other output that must not depend on hash order.
#pragma once

#include <phoenix/crdt/bytes.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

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

/// A sort key for strings: the eight bytes after their common prefix, which decide most comparisons.
template <class Entry>
struct string_rank {
    std::uint64_t head;
    const Entry* of;
};

/// Packs the eight bytes that begin at `at` into a big-endian integer. Bytes after the end of the text are zero.
[[nodiscard]] inline std::uint64_t rank_bytes(std::string_view text, std::size_t at) noexcept {
    const std::string_view rest = text.substr(std::min(at, text.size()));
    std::uint64_t head = 0;
    if (rest.size() >= sizeof head) {
        std::memcpy(&head, rest.data(), sizeof head);
        return std::endian::native == std::endian::little ? __builtin_bswap64(head) : head;
    }
    int shift = 64;
    for (const char each : rest) {
        head |= std::uint64_t{static_cast<unsigned char>(each)} << (shift -= 8);
    }
    return head;
}

/// Length of the longest common prefix. Precondition: `all` is not empty.
template <class Entry, class KeyOf>
[[nodiscard]] std::size_t shared_bytes(const std::vector<const Entry*>& all, KeyOf key) {
    std::string_view shared = key(*all.front());
    for (const Entry* each : all) {
        const std::string_view text = key(*each);
        const auto [end, other] = std::mismatch(shared.begin(), shared.end(), text.begin(), text.end());
        shared = shared.substr(0, static_cast<std::size_t>(end - shared.begin()));
    }
    return shared.size();
}

template <class Entry, class KeyOf>
void sort_strings(std::vector<const Entry*>& all, KeyOf key) {
    const std::size_t shared = shared_bytes(all, key);
    std::vector<string_rank<Entry>> ranked;
    ranked.reserve(all.size());
    for (const Entry* each : all) {
        ranked.push_back({rank_bytes(key(*each), shared), each});
    }
    std::ranges::sort(ranked, [&](const string_rank<Entry>& a, const string_rank<Entry>& b) {
        return a.head != b.head ? a.head < b.head : key(*a.of) < key(*b.of);
    });
    std::ranges::transform(ranked, all.begin(), &string_rank<Entry>::of);
}

/// Sorts copies of the keys, so that comparisons need not follow pointers.
template <class Entry, class KeyOf>
void sort_integers(std::vector<const Entry*>& all, KeyOf key) {
    using ranked_entry = std::pair<std::remove_cvref_t<decltype(key(*all.front()))>, const Entry*>;
    std::vector<ranked_entry> ranked;
    ranked.reserve(all.size());
    for (const Entry* each : all) {
        ranked.emplace_back(key(*each), each);
    }
    std::ranges::sort(ranked, [](const ranked_entry& a, const ranked_entry& b) { return a.first < b.first; });
    std::ranges::transform(ranked, all.begin(), &ranked_entry::second);
}

/// Pointers to the entries of a table, sorted by key(entry). Valid until the table changes.
template <class Table, class KeyOf>
[[nodiscard]] auto sorted_entries(const Table& table, KeyOf key) {
    using entry = typename Table::value_type;
    std::vector<const entry*> sorted;
    sorted.reserve(table.size());
    for (const auto& each : table) {
        sorted.push_back(&each);
    }
    using key_type = decltype(key(*sorted.front()));
    static_assert(expect_portable_order<key_type>());
    // For fewer keys than this, the special sorts are not worth their extra memory.
    constexpr std::size_t many = 16;
    if (sorted.size() >= many) {
        if constexpr (std::convertible_to<key_type, std::string_view>) {
            sort_strings(sorted, key);
            return sorted;
        } else if constexpr (std::integral<std::remove_cvref_t<key_type>>) {
            sort_integers(sorted, key);
            return sorted;
        }
    }
    std::ranges::sort(sorted,
                      [&](const entry* a, const entry* b) { return key_less<key_type>()(key(*a), key(*b)); });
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
