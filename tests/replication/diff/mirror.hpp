// Checks diffs (crdt/diff.hpp) against a mirror: a copy in standard containers that is kept only from diffs.
//
//   mirror<T> copy;
//   copy.apply(crdt::join_and_diff(state, random_edit(other, writer, random, time)));
//   BOOST_TEST(copy.equals(state));
#pragma once

#include <phoenix/crdt/append_log.hpp>
#include <phoenix/crdt/bounded_counter.hpp>
#include <phoenix/crdt/composite.hpp>
#include <phoenix/crdt/detail/boxed_store.hpp>
#include <phoenix/crdt/diff.hpp>
#include <phoenix/crdt/extreme_register.hpp>
#include <phoenix/crdt/flag.hpp>
#include <phoenix/crdt/grow_counter.hpp>
#include <phoenix/crdt/grow_set.hpp>
#include <phoenix/crdt/laws.hpp>
#include <phoenix/crdt/lww_map.hpp>
#include <phoenix/crdt/mv_register.hpp>
#include <phoenix/crdt/operation_log.hpp>
#include <phoenix/crdt/pn_counter.hpp>
#include <phoenix/crdt/record.hpp>
#include <phoenix/crdt/resettable_counter.hpp>
#include <phoenix/crdt/rw_set.hpp>
#include <phoenix/crdt/sequence.hpp>
#include <phoenix/crdt/two_phase_set.hpp>
#include <phoenix/replication/types.hpp>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <tuple>
#include <vector>

namespace phoenix::replication::mirrors {

using crdt::laws::random_source;

struct page {
    crdt::boxed_store<crdt::rw_set_store<std::string>> tags;
    crdt::or_map_store<std::string, crdt::resettable_counter_store> visits;
    crdt::causal_register_store<std::string> title;
    crdt::causal_register_store<std::string> author;

    static constexpr auto fields() {
        return std::tuple(crdt::field("tags", &page::tags), crdt::field("visits", &page::visits),
                          crdt::field("title", &page::title), crdt::field("author", &page::author));
    }
};

struct post {
    crdt::pn_counter likes;
    crdt::sequence<char> text;

    static constexpr auto fields() {
        return std::tuple(crdt::field("likes", &post::likes), crdt::field("text", &post::text));
    }
};

using site = crdt::or_map<std::string, crdt::composite_store<page>>;

using all_types =
    std::tuple<counter, set<std::string>, value<std::string>, map<std::string, std::string>,
               crdt::grow_counter, crdt::pn_counter, crdt::resettable_counter, crdt::bounded_counter<5>,
               crdt::or_set<std::string>, crdt::rw_set<std::string>, crdt::grow_set<std::string>,
               crdt::two_phase_set<std::string>, crdt::enable_wins_flag, crdt::disable_wins_flag,
               crdt::causal_register<std::string>, crdt::mv_register<std::string>,
               crdt::lww_register<std::string>, crdt::max_register<std::string>,
               crdt::lww_map<std::string, std::string>, site, crdt::composite<page>, crdt::record<post>,
               crdt::sequence<char>, crdt::append_log<std::string>, crdt::pure_set<std::string>,
               crdt::pure_register<std::string>, crdt::pure_counter>;

// --- Random edits.

/// Half of the words are one of three, so that edits collide. The others make sets large enough to be indexed.
inline std::string random_word(random_source& random) {
    return std::to_string(random.below(random.one_in(2) ? 3 : 40));
}

/// Removes some or all data at random. Returns false if it chose not to.
template <class Editor>
bool random_removal(Editor editor, random_source& random, crdt::timestamp time) {
    const std::string word = random_word(random);
    if (!random.one_in(4)) {
        return false;
    }
    if constexpr (requires { editor.remove(word); }) {
        editor.remove(word);
    } else if constexpr (requires { editor.remove(word, time); }) {
        editor.remove(word, time);
    } else if constexpr (requires { editor.trim(0); }) {
        editor.trim(random.below(20));
    } else if constexpr (requires { editor.clear(); }) {
        editor.clear();
    } else if constexpr (requires { editor.reset(); }) {
        editor.reset();
    } else {
        return false;
    }
    return true;
}

template <class Editor>
void random_change(Editor editor, random_source& random, crdt::timestamp time) {
    if (random_removal(editor, random, time)) {
        return;
    }
    const std::string word = random_word(random);
    if constexpr (requires { editor.decrement(); }) {
        editor.increment(2);
        editor.decrement(static_cast<std::int64_t>(random.below(3)));
    } else if constexpr (requires { editor.increment(); }) {
        editor.increment();
    } else if constexpr (requires { editor.enable(); }) {
        random.one_in(2) ? editor.enable() : editor.disable();
    } else if constexpr (requires { editor.add(word); }) {
        editor.add(word);
    } else if constexpr (requires { editor.append(word); }) {
        editor.append(word);
    } else if constexpr (requires { editor.set(word); }) {
        editor.set(word);
    } else if constexpr (requires { editor.set(word, time); }) {
        editor.set(word, time);
    } else if constexpr (requires { editor.put(word, word, time); }) {
        editor.put(word, random_word(random), time);
    } else if constexpr (requires { editor.at(&page::tags); }) {
        std::apply(
            [&](auto... field) {
                (..., (random.one_in(2) ? random_change(editor.at(field.member), random, time) : void()));
            },
            page::fields());
    } else {
        editor.update(word, [&](auto nested) { random_change(nested, random, time); });
    }
}

/// Changes the state, and returns the delta.
template <class T>
T random_edit(T& state, const crdt::replica_id& writer, random_source& random, crdt::timestamp time) {
    const std::string word = random_word(random);
    if constexpr (std::same_as<T, crdt::sequence<char>>) {
        const std::uint64_t index = random.below(state.size() + 1);
        return random.one_in(3) ? state.erase(writer, index, std::min(random.below(5), state.size() - index))
                                : state.insert(writer, index, word);
    } else if constexpr (std::same_as<T, crdt::record<post>>) {
        const auto change = [&](auto& field) {
            return random_edit(field, writer, random, time);
        };
        return random.one_in(2) ? state.update(&post::likes, change) : state.update(&post::text, change);
    } else if constexpr (std::same_as<T, crdt::pure_set<std::string>>) {
        using operations = crdt::set_operations<std::string>;
        return random.one_in(3) ? state.apply(writer, operations::remove{word})
                                : state.apply(writer, operations::add{word});
    } else if constexpr (std::same_as<T, crdt::pure_register<std::string>>) {
        return state.apply(writer, crdt::register_operations<std::string>::set{word});
    } else if constexpr (std::same_as<T, crdt::pure_counter>) {
        return state.apply(writer, crdt::counter_operations::increment{2});
    } else {
        if constexpr (crdt::removable<T>) {
            if (random.one_in(60)) {
                return state.remove_all(writer);
            }
        }
        T delta;
        crdt::edit(state, writer, delta, [&](auto editor) { random_change(editor, random, time); });
        return delta;
    }
}

// --- Plain copies.

inline std::string plain_copy(const std::string& text) {
    return text;
}

inline std::optional<std::string> plain_copy(const std::string* text) {
    return text != nullptr ? std::optional(*text) : std::nullopt;
}

/// Reads a state, store or view as a user would, without the hooks of diffs.
template <class T>
auto plain_copy(const T& state) {
    if constexpr (requires { state.get(); }) {
        return plain_copy(state.get());
    } else if constexpr (requires { state.written_at(); }) {
        return plain_copy(state.value());
    } else if constexpr (requires { state.value(); }) {
        return state.value();
    } else if constexpr (requires { state.is_enabled(); }) {
        return state.is_enabled();
    } else if constexpr (requires { state.text(); }) {
        return state.text();
    } else if constexpr (requires { state.values(); }) {
        const auto values = state.values();
        return std::vector<std::string>(values.begin(), values.end());
    } else if constexpr (requires { state->likes; }) {
        return std::tuple(plain_copy(state->likes), plain_copy(state->text));
    } else if constexpr (requires { state.at(&page::tags); }) {
        return std::apply([&](auto... field) { return std::tuple(plain_copy(state.at(field.member))...); },
                          page::fields());
    } else if constexpr (requires { state.find(""); }) {
        std::map<std::string, decltype(plain_copy(*state.find("")))> copy;
        for (const auto& [key, each] : state) {
            copy.emplace(key, plain_copy(each));
        }
        return copy;
    } else if constexpr (requires { state.contains(""); }) {
        return std::set<std::string>(state.begin(), state.end());
    } else {
        return std::vector<std::string>(state.begin(), state.end());
    }
}

template <class T>
class mirror {
public:
    /// Throws std::logic_error if the diff has wrong old values, is out of order, or lists something unchanged.
    void apply(const crdt::diff<T>& changes) {
        if (!changes.empty()) {
            patch(copy_, changes);
        }
    }

    [[nodiscard]] bool equals(const T& state) const { return copy_ == plain_copy(state); }

private:
    static void expect(bool holds, const char* what) {
        if (!holds) {
            throw std::logic_error(std::string("expected a diff with ") + what);
        }
    }

    template <class Diff>
    static void expect_distinct_sorted_keys(const Diff& changes) {
        std::set<std::string> keys;
        const auto check = [&](const auto& list) {
            for (std::size_t index = 0; index < list.size(); ++index) {
                expect(keys.insert(list[index].key).second, "each key once");
                expect(index == 0 || list[index - 1].key < list[index].key, "sorted keys");
            }
        };
        check(changes.added);
        check(changes.removed);
        check(changes.changed);
    }

    template <class Value>
    static void patch(Value& copy, const crdt::value_diff<Value>& changes) {
        if (!changes.empty()) {
            expect(std::exchange(copy, changes.after) == changes.before, "the old value");
        }
    }

    static void patch(std::set<std::string>& copy, const crdt::set_diff<std::string>& changes) {
        expect(std::ranges::is_sorted(changes.added) && std::ranges::is_sorted(changes.removed),
               "sorted elements");
        for (const std::string& each : changes.removed) {
            expect(copy.erase(each) == 1 && !std::ranges::binary_search(changes.added, each),
                   "real removals");
        }
        for (const std::string& each : changes.added) {
            expect(copy.insert(each).second, "real additions");
        }
    }

    template <class Value>
    static void patch(std::map<std::string, Value>& copy, const crdt::map_diff<std::string, Value>& changes) {
        expect_distinct_sorted_keys(changes);
        for (const auto& [key, after] : changes.added) {
            expect(copy.emplace(key, after).second, "real additions");
        }
        for (const auto& [key, before] : changes.removed) {
            expect(copy.at(key) == before, "the removed value");
            copy.erase(key);
        }
        for (const auto& [key, before, after] : changes.changed) {
            expect(std::exchange(copy.at(key), after) == before && before != after, "the replaced value");
        }
    }

    template <class Value, class Diff>
    static void patch(std::map<std::string, Value>& copy,
                      const crdt::nested_map_diff<std::string, Diff>& changes) {
        expect_distinct_sorted_keys(changes);
        for (const auto& [key, nested] : changes.added) {
            expect(!copy.contains(key), "real additions");
            patch(copy[key], nested);
        }
        for (const auto& [key, nested] : changes.removed) {
            patch(copy.at(key), nested);
            expect(copy.extract(key).mapped() == Value(), "all content of a removed key");
        }
        for (const auto& [key, nested] : changes.changed) {
            expect(!nested.empty(), "real changes");
            patch(copy.at(key), nested);
        }
    }

    template <class List, class Element>
    static void patch(List& copy, const crdt::list_diff<Element>& changes) {
        std::size_t least = 0;
        for (const auto& [position, removed, inserted] : changes.splices) {
            expect(position >= least && position + removed.size() <= copy.size(),
                   "separate, ascending splices");
            const auto first = copy.begin() + static_cast<std::ptrdiff_t>(position);
            expect(std::equal(removed.begin(), removed.end(), first) && removed != inserted,
                   "the removed elements");
            copy.insert(copy.erase(first, first + std::ssize(removed)), inserted.begin(), inserted.end());
            least = position + inserted.size() + 1;
        }
    }

    template <class... Field, class Struct>
    static void patch(std::tuple<Field...>& copy, const crdt::struct_diff<Struct>& changes) {
        [&]<std::size_t... Index>(std::index_sequence<Index...>) {
            (..., patch(std::get<Index>(copy), changes.at(std::get<Index>(Struct::fields()).member)));
        }(std::index_sequence_for<Field...>());
    }

    decltype(plain_copy(T())) copy_ = plain_copy(T());
};

} // namespace phoenix::replication::mirrors
