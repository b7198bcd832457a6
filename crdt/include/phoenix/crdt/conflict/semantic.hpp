// Resolves conflicts according to the meaning of the value. context::data_type names this meaning.
//
//   context<value> visits{.data_type = "counter", .siblings = {...}, .ancestor = value(5)};
//   resolve(visits, semantic<value>());
//   resolve(page, map_merge({.by_key = {{"visits", counter_merge()}, {"owner", first_writer<value>()}}}));
//
// Siblings are the writes in conflict. A sibling is dropped if another sibling's writer had already seen it. The rest
// are merged as follows, relative to their common ancestor (context::ancestor) if it is known:
//
// - "counter": the ancestor plus the sum of the siblings' differences from it. Without an ancestor, the sum of the
//   siblings. Values are integers or reals. If an integer total exceeds 64 bits, the conflict stays unresolved.
// - "set": the elements that any sibling added, plus the ancestor's elements that no sibling removed. Without an
//   ancestor, the union. A removal wins over a sibling that merely kept the element.
// - "map": each key has its own strategy, which sees only the siblings that changed the key. A change wins over a
//   concurrent removal, and a removal wins if nobody changed the key. If one key stays unresolved, so does the map.
// - "list": a three-way merge along longest common subsequences with the ancestor. An item that any sibling removed is
//   gone. If several siblings insert items at the same place, those of the sibling with the lowest dot come first. If
//   two siblings insert equal items, both are kept. If the ancestor is unknown, the common subsequence of all siblings
//   is used instead. If a list differs from the ancestor by more than edits_max removals and insertions, the conflict
//   stays unresolved.
// - "register" and unknown data types: the last writer.
//
// These merges need the value from which all siblings derive, so context::has_unknown_past leaves the conflict
// unresolved. A field of an agent has no such limit: it keeps the value as a CRDT, with the data type of its kind.
//
// If any sibling is not of the value::kind that the data type requires, the last writer wins. An ancestor of another
// kind is ignored. Source of the list merge: S. Khanna, K. Kunal, B. Pierce, A Formal Investigation of Diff3 (2007).
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/conflict/value.hpp>
#include <phoenix/crdt/conflict/writer_order.hpp>

#include <concepts>
#include <cstddef>
#include <functional>
#include <map>
#include <string>

namespace phoenix::crdt::conflict {

/// Returns the data type that a value's kind implies: "counter", "set", "map", "list" or "register".
[[nodiscard]] const char* data_type_of(const value& held) noexcept;

namespace detail {
[[nodiscard]] strategy<value> semantic_merge();
}

template <byte_value Value>
[[nodiscard]] strategy<Value> semantic() {
    static_assert(
        std::same_as<Value, value>,
        "semantic() expects conflict::value, since other types do not show their meaning: use that, "
        "a CRDT such as a counter, or last_writer()");
    return detail::semantic_merge();
}

[[nodiscard]] strategy<value> counter_merge();
[[nodiscard]] strategy<value> set_merge();

struct list_options {
    /// Maximum number of removals and insertions by which a sibling may differ from the ancestor; 1 to 10'000.
    /// Comparing two lists takes O(length * edits_max) time and O(edits_max^2) memory: up to 16 MB for 2'000. A field of
    /// an agent has no such limit.
    std::size_t edits_max = 2'000;

    /// Throws errc::invalid_operation and names the invalid field.
    void validate() const;
};

[[nodiscard]] strategy<value> list_merge(const list_options& options = {});

struct map_rules {
    std::map<std::string, strategy<value>, std::less<>> by_key = {};
    /// The strategy for all other keys. Its context has the data type "set", "map" or "list" if all changed values of
    /// the key are of that kind. Anything else, even a number, is a "register", so a counter needs an entry in by_key.
    strategy<value> otherwise = semantic<value>();

    /// Throws errc::invalid_operation and names the strategy that has no function.
    void validate() const;
};

[[nodiscard]] strategy<value> map_merge(map_rules rules = {});

} // namespace phoenix::crdt::conflict
