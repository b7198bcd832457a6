// The common part of the editors' remove_if().
#pragma once

#include <concepts>
#include <cstddef>
#include <vector>

namespace phoenix::crdt::detail {

/// Returns the keys of the entries of a map for which is_removed(key, value), or else is_removed(entry), is true.
template <class Key, class Map, class Predicate>
[[nodiscard]] std::vector<Key> matching_keys(const Map& map, Predicate& is_removed) {
    std::vector<Key> keys;
    for (const auto& entry : map) {
        const auto& [key, value] = entry;
        if constexpr (std::invocable<Predicate&, decltype((key)), decltype((value))>) {
            if (is_removed(key, value)) {
                keys.push_back(key);
            }
        } else if (is_removed(entry)) {
            keys.push_back(key);
        }
    }
    return keys;
}

template <class Element, class Set, class Predicate>
[[nodiscard]] std::vector<Element> matching_elements(const Set& set, Predicate& is_removed) {
    std::vector<Element> elements;
    for (const Element& each : set) {
        if (is_removed(each)) {
            elements.push_back(each);
        }
    }
    return elements;
}

/// Calls editor.remove(key, arguments...) for each key, and returns their number.
template <class Editor, class Key, class... Arguments>
std::size_t remove_each(Editor& editor, const std::vector<Key>& keys, const Arguments&... arguments) {
    for (const Key& each : keys) {
        editor.remove(each, arguments...);
    }
    return keys.size();
}

} // namespace phoenix::crdt::detail
