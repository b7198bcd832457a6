// Diffs: descriptions of a change as readers see it, with the old values.
//
//   const auto changes = join_and_diff(prices, delta);          // joins, like prices.join(delta)
//   for (const auto& [name, price] : changes.added) { ... }
//   for (const auto& [name, before, after] : changes.changed) { ... }
//   diff_between(yesterday, prices).empty();
//
// A diff owns its data, and is empty() if readers see no change. docs/reference/types.md lists the diff of each type.
// For a type of your own, it has copies of the states before and after, unless the type has one of these hooks:
//
//   Value observe() const;                  // a copy of the data that readers see. A std::set gives a set_diff, a
//                                           // std::map a map_diff, and any other std::regular type a value_diff
//
//   Diff join_and_diff(const T& delta);     // both together, for states that are too large to copy. Diff is any
//   Diff diff_to(const T& after) const;     // default-constructible type with `bool empty() const`
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/detail/observed_count.hpp>
#include <phoenix/crdt/lattice.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt {

namespace detail {

template <class Value>
concept character =
    std::same_as<Value, char> || std::same_as<Value, char8_t> || std::same_as<Value, char16_t> ||
    std::same_as<Value, char32_t> || std::same_as<Value, wchar_t>;

/// Like same_value(), but a state is compared by its own ==.
template <class Value>
[[nodiscard]] bool looks_same(const Value& a, const Value& b) {
    if constexpr (lattice<Value>) {
        return comparing<Value>([&]() -> bool { return a == b; });
    } else {
        return detail::same_value(a, b);
    }
}

} // namespace detail

/// The effect of a change on a count that is beyond 64 bits. A change from one such count to another is not visible.
enum class count_overflow : std::uint8_t {
    none,   ///< both counts fit
    begins, ///< the new count does not fit, so `after` repeats `before`
    ends,   ///< the old count did not fit, so `before` repeats `after`
};

/// The change of a counter, flag or register. If nothing changed, both members have the default value.
template <class Value>
struct value_diff {
    Value before{};
    Value after{};
    count_overflow overflow = count_overflow::none;

    [[nodiscard]] bool empty() const {
        return overflow == count_overflow::none && detail::looks_same(before, after);
    }
};

/// The change of a set. Both lists are sorted.
template <class Element>
struct set_diff {
    std::vector<Element> added;
    std::vector<Element> removed;

    [[nodiscard]] bool empty() const noexcept { return added.empty() && removed.empty(); }
};

/// The change of a map of values. The lists are sorted by key, and no key is in two of the first three.
template <class Key, class Value>
struct map_diff {
    struct entry {
        Key key;
        Value value;
    };

    struct change {
        Key key;
        Value before;
        Value after;
    };

    std::vector<entry> added;
    /// With the old values.
    std::vector<entry> removed;
    std::vector<change> changed;
    /// The keys whose count_overflow begins or ends. If it begins, the key is in no other list. If it ends, the key is
    /// also changed or removed, and its new count, or 0, stands for the old one.
    std::vector<Key> overflowed = {};

    [[nodiscard]] bool empty() const noexcept {
        return added.empty() && removed.empty() && changed.empty() && overflowed.empty();
    }
};

/// Like map_diff, for a map of sets, maps or structs. The diff of an added key starts from an empty value, and that of
/// a removed key ends with one.
template <class Key, class Diff>
struct nested_map_diff {
    struct entry {
        Key key;
        Diff diff;
    };

    std::vector<entry> added;
    std::vector<entry> removed;
    std::vector<entry> changed;

    [[nodiscard]] bool empty() const noexcept { return added.empty() && removed.empty() && changed.empty(); }
};

/// The change of a list or text. Apply the splices in order: `text.replace(position, removed.size(), inserted)`.
template <class Element>
struct list_diff {
    using elements =
        std::conditional_t<detail::character<Element>, std::basic_string<Element>, std::vector<Element>>;

    struct splice {
        /// An index into the list, after the earlier splices were applied.
        std::size_t position = 0;
        elements removed;
        elements inserted;
    };

    /// From the front of the list to its back, with at least one unchanged element between any two.
    std::vector<splice> splices;

    [[nodiscard]] bool empty() const noexcept { return splices.empty(); }
};

namespace detail {

// A diff is made in two steps, so that no copy of the old state is needed. Before the change, each key that may change
// is noted in the diff as a candidate. Afterwards, a function `finish_*` looks the candidates up again.

template <class Value>
[[nodiscard]] value_diff<Value> start_value(Value before) {
    return {std::move(before)};
}

template <class Count>
[[nodiscard]] value_diff<Count> start_value(observed_count<Count> before) {
    return {before.exact.value_or(0), 0, before.exact ? count_overflow::none : count_overflow::ends};
}

template <class Value>
void finish_value(value_diff<Value>& changes, Value after) {
    changes.after = std::move(after);
    if (changes.empty()) {
        changes = {};
    }
}

template <class Count>
void finish_value(value_diff<Count>& changes, observed_count<Count> after) {
    if (changes.overflow == count_overflow::ends) {
        changes = after.exact ? value_diff<Count>{*after.exact, *after.exact, count_overflow::ends}
                              : value_diff<Count>();
    } else if (after.exact) {
        finish_value(changes, *after.exact);
    } else {
        changes = {changes.before, changes.before, count_overflow::begins};
    }
}

template <class Value>
inline constexpr bool is_observed_count = false;

template <class Count>
inline constexpr bool is_observed_count<observed_count<Count>> = true;

template <class Element, class Set>
void note_element(set_diff<Element>& changes, const Set& before, const Element& element) {
    (before.contains(element) ? changes.removed : changes.added).push_back(element);
}

template <class Element, class Set>
void finish_set(set_diff<Element>& changes, const Set& after) {
    std::erase_if(changes.added, [&](const Element& each) { return !after.contains(each); });
    std::erase_if(changes.removed, [&](const Element& each) { return after.contains(each); });
    for (auto* list : {&changes.added, &changes.removed}) {
        list->shrink_to_fit();
        std::sort(list->begin(), list->end(), key_less<Element>());
    }
}

template <class Set>
[[nodiscard]] set_diff<typename Set::value_type> diff_sets(const Set& before, const Set& after) {
    set_diff<typename Set::value_type> changes{.added = {}, .removed = {before.begin(), before.end()}};
    for (const auto& each : after) {
        if (!before.contains(each)) {
            changes.added.push_back(each);
        }
    }
    finish_set(changes, after);
    return changes;
}

/// `before` and `after` are pointers or optionals, which are null if the key is absent.
template <class Key, class Value, class Before, class After>
void add_entry(map_diff<Key, Value>& changes, const Key& key, Before before, After after) {
    if (before && after) {
        if (!looks_same(*before, *after)) {
            changes.changed.push_back({key, std::move(*before), std::move(*after)});
        }
    } else if (before) {
        changes.removed.push_back({key, std::move(*before)});
    } else if (after) {
        changes.added.push_back({key, std::move(*after)});
    }
}

template <class MapDiff>
void sort_by_key(MapDiff& changes) {
    const auto by_key = [](const auto& a, const auto& b) {
        return key_less<decltype(a.key)>()(a.key, b.key);
    };
    std::sort(changes.added.begin(), changes.added.end(), by_key);
    std::sort(changes.removed.begin(), changes.removed.end(), by_key);
    std::sort(changes.changed.begin(), changes.changed.end(), by_key);
}

/// find(map, key) returns a pointer to the value, or null.
template <class Diff, class Map, class Find>
[[nodiscard]] Diff diff_maps(const Map& before, const Map& after, Find find) {
    Diff changes;
    for (const auto& [key, value] : before) {
        add_entry(changes, key, &value, find(after, key));
    }
    for (const auto& [key, value] : after) {
        if (!before.contains(key)) {
            changes.added.push_back({key, value});
        }
    }
    sort_by_key(changes);
    return changes;
}

template <class T, class Diff, class Owner>
Diff result_of_hook(Diff (Owner::*)(const T&) const);

/// The hooks must take T itself. Those that a class inherits from a built-in type would ignore its other members.
template <class T>
concept makes_diffs = requires(const T& state) {
    state.diff_to(state);
    result_of_hook<T>(&T::diff_to);
};

template <class T>
concept observable = !makes_diffs<T> && requires(const T& state) {
    requires std::regular<std::remove_cvref_t<decltype(state.observe())>>;
};

template <class Value>
struct diff_of_observed : std::type_identity<value_diff<Value>> {};

template <class Count>
struct diff_of_observed<observed_count<Count>> : std::type_identity<value_diff<Count>> {};

/// Only standard containers with unique keys have an `insert_return_type`.
template <class Container>
concept has_unique_keys = requires { typename Container::insert_return_type; };

template <has_unique_keys Set>
struct diff_of_observed<Set> : std::type_identity<set_diff<typename Set::key_type>> {};

template <has_unique_keys Map>
    requires requires { typename Map::mapped_type; }
struct diff_of_observed<Map>
    : std::type_identity<map_diff<typename Map::key_type, typename Map::mapped_type>> {};

template <class T>
struct diff_of : std::type_identity<value_diff<T>> {};

template <makes_diffs T>
struct diff_of<T> : std::type_identity<decltype(result_of_hook<T>(&T::diff_to))> {};

template <observable T>
struct diff_of<T> : diff_of_observed<std::remove_cvref_t<decltype(std::declval<const T&>().observe())>> {};

template <class T>
[[nodiscard]] auto observe(const T& state) {
    if constexpr (observable<T>) {
        return state.observe();
    } else {
        return state;
    }
}

template <class Diff, class Value>
[[nodiscard]] Diff diff_observed(Value before, Value after) {
    if constexpr (std::same_as<Diff, value_diff<Value>>) {
        return looks_same(before, after) ? Diff() : Diff{std::move(before), std::move(after)};
    } else if constexpr (is_observed_count<Value>) {
        Diff changes = detail::start_value(before);
        detail::finish_value(changes, after);
        return changes;
    } else if constexpr (requires { typename Value::mapped_type; }) {
        return diff_maps<Diff>(before, after, [](const Value& map, const auto& key) {
            const auto found = map.find(key);
            return found != map.end() ? &found->second : nullptr;
        });
    } else {
        return diff_sets(before, after);
    }
}

} // namespace detail

/// The type that describes a change of T.
template <class T>
using diff = typename detail::diff_of<T>::type;

/// Joins `delta`, which may be any state, and returns the change that readers see. If this throws, `state` may contain
/// some or all of `delta`, and the diff is lost.
template <lattice T>
[[nodiscard]] diff<T> join_and_diff(T& state, const T& delta) {
    if constexpr (detail::makes_diffs<T>) {
        return state.join_and_diff(delta);
    } else {
        auto before = detail::observe(state);
        state.join(delta);
        return detail::diff_observed<diff<T>>(std::move(before), detail::observe(state));
    }
}

/// Returns the change that leads from `before` to `after`. The states need not be related. Reads both completely.
template <lattice T>
[[nodiscard]] diff<T> diff_between(const T& before, const T& after) {
    if constexpr (detail::makes_diffs<T>) {
        return before.diff_to(after);
    } else {
        return detail::diff_observed<diff<T>>(detail::observe(before), detail::observe(after));
    }
}

/// The change of a record or composite: `changes.at(&article::tags).added`.
template <class Struct>
struct struct_diff {
private:
    template <class... Field>
    static std::tuple<diff<typename Field::member_type>...> diffs_of(const std::tuple<Field...>&);

public:
    /// In the order of Struct::fields().
    decltype(diffs_of(Struct::fields())) fields;

    /// Precondition: Struct::fields() lists the member.
    template <class Member>
    [[nodiscard]] const diff<Member>& at(Member Struct::* member) const {
        const diff<Member>* found = nullptr;
        for_each(*this, [&]<class Other>(Other Struct::* other, const auto& changes) {
            if constexpr (std::same_as<Other, Member>) {
                found = other == member ? &changes : found;
            }
        });
        PHOENIX_ASSERT(found != nullptr, "fields() lists the member");
        return *found;
    }

    [[nodiscard]] bool empty() const {
        return std::apply([](const auto&... each) { return (... && each.empty()); }, fields);
    }

    /// Calls visit(member pointer, diff) for each field of `changes`, which may be const or not.
    template <class Self, class Visitor>
    static void for_each(Self& changes, Visitor&& visit) {
        [&]<std::size_t... Index>(std::index_sequence<Index...>) {
            (..., visit(std::get<Index>(Struct::fields()).member, std::get<Index>(changes.fields)));
        }(std::make_index_sequence<std::tuple_size_v<decltype(Struct::fields())>>());
    }
};

} // namespace phoenix::crdt
