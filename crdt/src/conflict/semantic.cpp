#include <phoenix/crdt/conflict/semantic.hpp>

#include <phoenix/crdt/detail/conflict/merge_plan.hpp>
#include <phoenix/crdt/error.hpp>

#include "conflict/list_merge.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

namespace {

using said = outcome<value>;

said last_write(const context<value>& about, const std::string& because) {
    said last = decide(last_writer<value>(), about);
    return said::resolved(last.result(), because + last.why());
}

/// The values of the concurrent siblings and of their ancestor, as type T.
template <class T>
struct fork {
    [[nodiscard]] static std::optional<fork> of(const context<value>& about) {
        fork made;
        for (const sibling<value>& each : about.siblings) {
            const T* const found = each.value.as<T>();
            if (found == nullptr) {
                return std::nullopt;
            }
            made.siblings.push_back(found);
        }
        made.ancestor = about.ancestor ? about.ancestor->as<T>() : nullptr;
        return made;
    }

    std::vector<const T*> siblings;
    const T* ancestor = nullptr;
};

context<value> of_latest(context<value> about) {
    about.siblings = latest(about.siblings);
    return about;
}

/// Returns a strategy that drops outdated siblings, and passes the others to merge().
template <class Merge>
strategy<value> merging(std::string name, Merge merge, detail::merge_plan plan) {
    return {.name = std::move(name),
            .decide =
                [merge = std::move(merge)](const context<value>& about) {
                    const context<value> concurrent = of_latest(about);
                    const std::optional<said> refused = detail::without_ancestor(concurrent);
                    return refused ? *refused : merge(concurrent);
                },
            .plan = std::make_shared<detail::merge_plan>(std::move(plan))};
}

template <class Number>
std::string reason_of(const fork<Number>& counts) {
    std::string ancestor = "the ancestor";
    if constexpr (std::is_integral_v<Number>) {
        ancestor = counts.ancestor != nullptr ? fmt::format("the ancestor's {}", *counts.ancestor) : ancestor;
    }
    return fmt::format("{}{} counts",
                       counts.ancestor != nullptr ? ancestor + " plus the changes in " : "the sum of ",
                       counts.siblings.size());
}

said sum(const fork<std::int64_t>& counts) {
    __extension__ using wide = __int128;
    const wide before = counts.ancestor != nullptr ? *counts.ancestor : 0;
    wide total = before;
    for (const std::int64_t* const each : counts.siblings) {
        total += *each - before;
    }
    if (total < std::numeric_limits<std::int64_t>::min() ||
        total > std::numeric_limits<std::int64_t>::max()) {
        throw_error(errc::counter_overflow, "expected a total within 64 bits, found a larger one");
    }
    return said::resolved(static_cast<std::int64_t>(total), reason_of(counts));
}

said sum(const fork<double>& counts) {
    const double before = counts.ancestor != nullptr ? *counts.ancestor : 0;
    const double total = crdt::detail::in_standard_mode([&] {
        double so_far = before;
        for (const double* const each : counts.siblings) {
            so_far += *each - before;
        }
        return so_far;
    });
    return said::resolved(total, reason_of(counts));
}

said merge_counters(const context<value>& about) {
    if (const auto counts = fork<std::int64_t>::of(about)) {
        return sum(*counts);
    }
    if (const auto counts = fork<double>::of(about)) {
        return sum(*counts);
    }
    return last_write(about, "not all values are numbers of one kind: ");
}

said merge_sets(const context<value>& about) {
    const auto sets = fork<value::set>::of(about);
    if (!sets) {
        return last_write(about, "not all values are sets: ");
    }
    value::set merged;
    for (const value::set* const each : sets->siblings) {
        merged.insert(each->begin(), each->end());
    }
    const std::size_t all = merged.size();
    if (sets->ancestor != nullptr) {
        std::erase_if(merged, [&](const value& element) {
            return sets->ancestor->contains(element) &&
                   std::ranges::any_of(sets->siblings,
                                       [&](const value::set* each) { return !each->contains(element); });
        });
    }
    std::string why = fmt::format("the union of {} sets", sets->siblings.size());
    if (merged.size() < all) {
        why += fmt::format(" without removed elements ({})", all - merged.size());
    }
    return said::resolved(value(std::move(merged)), std::move(why));
}

said merge_all_lists(const context<value>& about, std::size_t edits_max) {
    const auto lists = fork<value::list>::of(about);
    if (!lists) {
        return last_write(about, "not all values are lists: ");
    }
    value::list merged = merge_lists(
        lists->ancestor != nullptr ? *lists->ancestor : common_subsequence(lists->siblings, edits_max),
        lists->siblings, edits_max);
    return said::resolved(
        value(std::move(merged)),
        fmt::format("the changes of {} lists to {}", lists->siblings.size(),
                    lists->ancestor != nullptr ? "their ancestor" : "their common subsequence"));
}

/// Under a key, a number is a register.
const char* data_type_of_key(const std::vector<sibling<value>>& siblings) {
    if (siblings.empty()) {
        return "";
    }
    const value& first = siblings.front().value;
    const bool are_alike =
        std::ranges::all_of(siblings, [&](const auto& each) { return each.value.what() == first.what(); });
    return are_alike && first.what() >= value::kind::list ? data_type_of(first) : "register";
}

struct key_conflict {
    context<value> about;
    bool removed = false;
    const value* before = nullptr;
};

key_conflict conflict_of(const std::string& key, const context<value>& about) {
    key_conflict found;
    found.before = detail::find_key(about.ancestor ? &*about.ancestor : nullptr, key);
    std::vector<sibling<value>> writers;
    for (const sibling<value>& each : about.siblings) {
        const value* const held = detail::find_key(&each.value, key);
        if (held == nullptr) {
            found.removed = found.before != nullptr;
        } else if (found.before == nullptr || *held != *found.before) {
            writers.push_back({each.by, each.time, each.clock, *held});
        }
    }
    const value* const current = detail::find_key(about.current ? &*about.current : nullptr, key);
    found.about = {.object = about.object.empty() ? key : about.object + "/" + key,
                   .data_type = data_type_of_key(writers),
                   .operation_type = about.operation_type,
                   .siblings = std::move(writers),
                   .ancestor = found.before != nullptr ? std::optional(*found.before) : std::nullopt,
                   .current = current != nullptr ? std::optional(*current) : std::nullopt,
                   .metadata = about.metadata,
                   .is_part = true};
    return found;
}

/// Collects the reasons for the first few keys, so that the explanation of a large map stays short.
class reasons {
public:
    void add(const std::string& key, const std::string& why) {
        if (++count_ <= shown_max) {
            text_ += fmt::format("; {}: {}", quoted_text(key), why);
        }
    }

    [[nodiscard]] std::string text() const {
        return fmt::format("{} keys in conflict{}{}", count_, text_,
                           count_ > shown_max ? fmt::format("; and {} more", count_ - shown_max) : "");
    }

private:
    static constexpr std::size_t shown_max = 8;
    std::size_t count_ = 0;
    std::string text_;
};

const strategy<value>& rule_for(const map_rules& rules, const std::string& key) {
    const auto own = rules.by_key.find(key);
    return own != rules.by_key.end() ? own->second : rules.otherwise;
}

said merge_maps(const context<value>& about, const map_rules& rules) {
    const auto maps = fork<value::map>::of(about);
    if (!maps) {
        return last_write(about, "not all values are maps: ");
    }
    std::set<std::string> keys;
    for (const value::map* const each : maps->siblings) {
        for (const auto& [key, held] : *each) {
            keys.insert(key);
        }
    }
    value::map merged;
    reasons why;
    for (const std::string& key : keys) {
        const key_conflict at = conflict_of(key, about);
        if (at.about.siblings.empty()) {
            if (!at.removed) {
                merged.emplace(key, *at.before);
            }
            continue;
        }
        const said found = decide(rule_for(rules, key), at.about);
        if (!found) {
            return said::unresolved(fmt::format("key {}: {}", quoted_text(key), found.why()));
        }
        if (at.about.siblings.size() > 1) {
            why.add(key, found.why());
        }
        merged.emplace(key, found.result());
    }
    return said::resolved(value(std::move(merged)), why.text());
}

/// Lets the strategy of each key judge its change.
std::optional<std::string> check_keys(const map_rules& rules, const value* before, const value& after) {
    for (const auto& [key, held] : detail::entries_of(&after)) {
        const strategy<value>& rule = rule_for(rules, key);
        const value* const old = detail::find_key(before, key);
        if (rule.check && (old == nullptr || *old != held)) {
            const value empty;
            if (const auto complaint = rule.check(old != nullptr || before == nullptr ? old : &empty, held)) {
                return fmt::format("key {}: {}", quoted_text(key), *complaint);
            }
        }
    }
    return std::nullopt;
}

said decide_semantic(const context<value>& about) {
    if (about.data_type == "counter") {
        return decide(counter_merge(), about);
    }
    if (about.data_type == "set") {
        return decide(set_merge(), about);
    }
    if (about.data_type == "map") {
        return decide(map_merge(), about);
    }
    if (about.data_type == "list") {
        return decide(list_merge(), about);
    }
    const bool is_known = about.data_type == "register" || about.data_type.empty();
    return last_write(of_latest(about),
                      is_known ? "" : "unknown data type " + quoted_text(about.data_type) + ": ");
}

void expect_function(const std::string& field, const strategy<value>& rule) {
    if (!rule.decide) {
        throw_error(errc::invalid_operation,
                    "map_rules: expected a strategy with a function in " + field + ", found none");
    }
}

} // namespace

void list_options::validate() const {
    if (edits_max < 1 || edits_max > 10'000) {
        throw_error(errc::invalid_operation,
                    fmt::format("list_options: expected edits_max of 1 to 10000, found {}", edits_max));
    }
}

void map_rules::validate() const {
    for (const auto& [key, rule] : by_key) {
        expect_function("by_key[" + quoted_text(key) + "]", rule);
    }
    expect_function("otherwise", otherwise);
}

const char* data_type_of(const value& held) noexcept {
    constexpr std::array by_kind{"counter", "counter", "register", "register", "list", "set", "map"};
    return by_kind[static_cast<std::size_t>(held.what())];
}

strategy<value> counter_merge() {
    return merging("counter", merge_counters, {{value::kind::integer, value::kind::real}});
}

strategy<value> set_merge() {
    return merging("set", merge_sets, {{value::kind::set}});
}

strategy<value> list_merge(const list_options& options) {
    options.validate();
    const auto merge = [options](const context<value>& about) {
        return merge_all_lists(about, options.edits_max);
    };
    return merging("list", merge, {{value::kind::list}});
}

strategy<value> map_merge(map_rules rules) {
    rules.validate();
    const auto merge = [rules](const context<value>& about) {
        return merge_maps(about, rules);
    };
    strategy<value> made = merging(
        "map", merge, {.kinds = {value::kind::map}, .by_key = rules.by_key, .otherwise = rules.otherwise});
    made.check = std::bind_front(check_keys, std::move(rules));
    return made;
}

strategy<value> detail::semantic_merge() {
    using enum value::kind;
    return {.name = "semantic",
            .decide = decide_semantic,
            .plan = std::make_shared<merge_plan>(
                merge_plan{.kinds = {integer, real, list, set, map}, .counts_under_keys = false})};
}

const value::map& detail::entries_of(const value* held) noexcept {
    static const value::map none;
    const value::map* const entries = held != nullptr ? held->as<value::map>() : nullptr;
    return entries != nullptr ? *entries : none;
}

const value* detail::find_key(const value* held, std::string_view key) {
    const auto found = entries_of(held).find(key);
    return found != entries_of(held).end() ? &found->second : nullptr;
}

std::int64_t detail::integer_at(const value* held, std::string_view key) {
    const value* const found = find_key(held, key);
    return found != nullptr && found->as<std::int64_t>() != nullptr ? *found->as<std::int64_t>() : 0;
}

} // namespace phoenix::crdt::conflict
