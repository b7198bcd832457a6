// Strategies that resolve conflicts by the meaning of a value, and a registry that finds strategies by name.
//
//   context<value> visits{.data_type = "counter", .siblings = {...}, .ancestor = value(5)};
//   resolve(visits, semantic<value>());
//   resolve(page, map_merge({.by_key = {{"visits", counter_merge()}, {"owner", first_writer<value>()}}}));
//
// The strategies cover configurations, metrics, claims on a pool, state machines, dynamically typed values and vector
// clocks. strategy.hpp has an overview, and defines the terms: siblings are the writes in conflict, and the newest or
// last write is the last one in writer_order.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/error.hpp>
#include <phoenix/crdt/explain.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::crdt::conflict {

// --- Dynamically typed values.

/// A dynamically typed value. semantic() merges concurrent values as counters, sets, maps or lists.
///
///   const value cart(value::map{{"tea", 2}, {"notes", value(value::list{"green", "loose"})}});
///   if (const auto* const items = cart.as<value::map>()) { ... items->at("tea") ... }
///   to_string(cart);                               // {"notes": ["green", "loose"], "tea": 2}
///
/// Values of different kinds are ordered by kind and never equal, not even the integer 1 and the real 1.0. To keep
/// equality, ordering and serialization consistent, -0.0 becomes 0.0, and all NaNs are one value that is greater than
/// all other reals. Lists, sets and maps are immutable and shared, so copying one only increments a reference count.
/// Values nested deeper than `depth_max` can be neither constructed (errc::limit_exceeded) nor read (decode_error).
class value {
public:
    static constexpr bool is_canonical = true;

    using bytes = std::vector<std::byte>;
    using list = std::vector<value>;
    using set = std::set<value>;
    using map = std::map<std::string, value, std::less<>>;

    enum class kind : std::uint8_t { integer, real, text, bytes, list, set, map };

    /// Maximum nesting: scalars have depth 0, and a container is one level deeper than its deepest item.
    static constexpr std::size_t depth_max = 32;

    value() noexcept : held_(std::int64_t(0)) {}

    /// Throws errc::invalid_operation for a number above 2^63 - 1.
    template <std::integral Number>
    value(Number number) : held_(static_cast<std::int64_t>(number)) {
        if constexpr (std::is_unsigned_v<Number> && sizeof(Number) == sizeof(std::int64_t)) {
            expect_signed(number);
        }
    }

    // There is no boolean kind. Use numbers instead.
    value(bool) = delete;

    template <std::floating_point Number>
    value(Number number) noexcept
        : held_(std::bit_cast<double>(value_bytes<double>::canonical(
              crdt::detail::in_standard_mode([&] { return static_cast<double>(number); })))) {}

    value(std::string text) noexcept : held_(std::move(text)) {}

    value(const char* text) : held_(std::string(text)) {}

    explicit value(bytes data) noexcept : held_(std::move(data)) {}

    // Explicit, because `list{other}` would otherwise be a list that contains the list `other`, not a copy of `other`.
    explicit value(list items);
    explicit value(set elements);
    explicit value(map entries);

    [[nodiscard]] kind what() const noexcept { return static_cast<kind>(held_.index()); }

    /// Returns the content if it is a T, else null. T is std::int64_t, double, std::string, bytes, list, set or map.
    template <class T>
    [[nodiscard]] const T* as() const noexcept {
        if constexpr (std::same_as<T, list> || std::same_as<T, set> || std::same_as<T, map>) {
            const auto* const shared = std::get_if<std::shared_ptr<const T>>(&held_);
            return shared != nullptr ? shared->get() : nullptr;
        } else {
            return std::get_if<T>(&held_);
        }
    }

    friend bool operator==(const value& a, const value& b) noexcept { return (a <=> b) == 0; }

    friend std::strong_ordering operator<=>(const value& a, const value& b) noexcept;

    void write(byte_writer& out) const;
    [[nodiscard]] static value read(byte_reader& in);

private:
    template <class Items>
    explicit value(Items items, std::size_t deepest);

    [[nodiscard]] static value read(byte_reader& in, std::size_t depth);

    static void expect_signed(std::uint64_t number);

    std::variant<std::int64_t, double, std::string, bytes, std::shared_ptr<const list>,
                 std::shared_ptr<const set>, std::shared_ptr<const map>>
        held_;
    std::uint8_t depth_ = 0;
};

[[nodiscard]] const char* name(value::kind kind) noexcept;

/// Returns the value as readable text: like JSON, but with sets in {braces} and bytes in hexadecimal.
[[nodiscard]] std::string to_string(const value& shown);

// --- Configurations.

/// Returns the reason why a value is invalid, or nothing if it is valid.
template <byte_value Value>
using validator = std::function<std::optional<std::string>(const Value&)>;

template <byte_value Value>
[[nodiscard]] std::optional<std::string> complaint_of(const validator<Value>& check, const Value& value) {
    try {
        return check(value);
    } catch (const std::exception& e) {
        return e.what();
    } catch (...) {
        return "the validator threw something other than a std::exception";
    }
}

/// Resolves conflicts between configurations: the newest valid one wins.
///
///   const auto rule = configuration<settings>([](const settings& s) {
///       return s.workers > 0 ? std::optional<std::string>() : "expected workers above 0";
///   });
///   resolve({.siblings = {...}, .current = running}, rule);
///
/// The validator checks the siblings (the concurrent values) from the newest write to the oldest. The
/// first valid one wins, and the outcome's why() lists the newer siblings that were rejected. If no sibling is valid,
/// the context's `current` value (the last known good configuration) stays in force without being checked again.
/// Without a current value, the conflict stays unresolved. A validator can also reject a value by throwing. A field
/// with this strategy rejects each invalid write. The strategy is thread-safe if the validator is.
///
/// Throws errc::invalid_operation if `check` is empty.
template <byte_value Value>
[[nodiscard]] strategy<Value> configuration(validator<Value> check) {
    if (!check) {
        throw_error(errc::invalid_operation,
                    "configuration: expected a validator, found none: to accept all values, use last_writer");
    }
    return {"configuration",
            [check](const context<Value>& about) {
                std::string refused;
                for (const sibling<Value>* const each : newest_first(about.siblings)) {
                    const std::optional<std::string> complaint = complaint_of(check, each->value);
                    if (!complaint) {
                        return outcome<Value>::resolved(each->value, "the newest valid one, " +
                                                                         write_text(*each) + refused);
                    }
                    refused += "; refused " + write_text(*each) + ": " + *complaint;
                }
                if (about.current) {
                    return outcome<Value>::resolved(*about.current, "the last known good one" + refused);
                }
                return outcome<Value>::unresolved("expected a valid configuration or a last known good one" +
                                                  refused);
            },
            [check](const Value* /*before*/, const Value& after) { return complaint_of(check, after); }};
}

// --- Metrics.

struct metric_counter {
    std::int64_t count = 0;

    friend bool operator==(const metric_counter&, const metric_counter&) = default;

    void write(byte_writer& out) const { write_value(out, count); }

    [[nodiscard]] static metric_counter read(byte_reader& in) { return {read_value<std::int64_t>(in)}; }
};

struct metric_gauge {
    double level = 0;

    friend bool operator==(const metric_gauge&, const metric_gauge&) = default;

    void write(byte_writer& out) const { write_value(out, level); }

    [[nodiscard]] static metric_gauge read(byte_reader& in) { return {read_value<double>(in)}; }
};

/// The number of values in each bucket. A bucket contains the values above the previous bound, up to and including its
/// own bound. The last bucket contains the values above all bounds.
struct metric_histogram {
    /// Finite and in ascending order.
    std::vector<double> bounds;
    /// One more element than `bounds`.
    std::vector<std::uint64_t> counts = {0};

    friend bool operator==(const metric_histogram&, const metric_histogram&) = default;

    /// Throws errc::invalid_operation if a field is invalid, and errc::counter_overflow if the total exceeds 64 bits.
    void validate() const;

    [[nodiscard]] std::uint64_t total() const noexcept;

    void write(byte_writer& out) const;
    [[nodiscard]] static metric_histogram read(byte_reader& in);
};

struct metric_set {
    std::set<std::string> elements;

    friend bool operator==(const metric_set&, const metric_set&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static metric_set read(byte_reader& in);
};

using metric = std::variant<metric_counter, metric_gauge, metric_histogram, metric_set>;

[[nodiscard]] std::string to_string(const metric& shown);

/// Merges histograms; their order does not matter. Throws like validate().
[[nodiscard]] metric_histogram merged(std::span<const metric_histogram> all);

/// Distributes the counts over `bounds`, which must include all bounds of the histogram.
[[nodiscard]] metric_histogram split(const metric_histogram& from, std::span<const double> bounds);

/// Resolves conflicts between metrics according to their kind.
///
///   context<metric> requests{.siblings = {{.by = d1, .value = metric_counter{3}},
///                                         {.by = d2, .value = metric_counter{4}}}};
///   resolve(requests, metrics());                // 7
///   merged(std::array{fast, slow});              // merges histograms directly
///
/// A sibling is dropped if the writer of another sibling had already seen it. The remaining siblings
/// are merged as follows, relative to their common ancestor (context::ancestor) if it is known:
///
/// - Counters: the ancestor plus each sibling's difference from the ancestor. Without an ancestor, the sum of the
///   siblings.
/// - Gauges: the latest write.
/// - Histograms: the sum of the siblings, bucket by bucket. If there is an ancestor, its counts are added once, and
///   each sibling adds only the counts that it has gained since then. A sibling is treated as reset, and added as a
///   whole, if it lacks a bound of the ancestor, or if any of its buckets has a smaller count than the ancestor's. If
///   the histograms have different bounds, the result has the union of their bounds. The count of a split bucket is
///   divided in proportion to the widths of the parts. Counts stay whole numbers, and the total stays exact. The first
///   and the last bucket are open on one side and cannot be split, so their counts go to the first and the last bucket
///   of the result. These two counts can be too high unless all histograms have the same first and last bound. A
///   histogram without bounds has a single bucket, whose count goes to the last bucket of the result.
/// - Sets: the union.
///
/// If the siblings are of several kinds, the last writer wins. An ancestor of another kind is ignored. With
/// context::has_unknown_past, counters and histograms stay unresolved.
///
/// A field with this strategy keeps the metric as a CRDT, so its counts are exact with any number of writers. There,
/// the reset of a histogram and the removal of an element take away what their writer has seen. A write may add counts
/// and bounds (split()) to a histogram, or empty it. The field rejects any other change.
[[nodiscard]] strategy<metric> metrics();

// --- Claims on a shared pool.

/// Claimed or granted amounts by name.
struct claims {
    std::map<std::string, std::int64_t> amounts;

    friend bool operator==(const claims&, const claims&) = default;

    void write(byte_writer& out) const;
    [[nodiscard]] static claims read(byte_reader& in);
};

[[nodiscard]] std::string to_string(const claims& shown);

struct resource_options {
    /// Units to distribute, at least 0. The entry "available" in the context's metadata overrides this number. If
    /// neither is given, all claims are granted.
    std::optional<std::int64_t> available = {};

    /// Throws errc::negative_amount if `available` is negative.
    void validate() const;
};

/// Resolves conflicts between claims on a shared pool: grants all claims if they fit, else scales them down fairly.
///
///   context<claims> asked{.siblings = {{.by = d1, .value = {{{"web", 6}}}},
///                                      {.by = d2, .value = {{{"batch", 3}}}}}};
///   resolve(asked, resource_allocation({.available = 6}));   // web 4, batch 2
///
/// The claim of each name is that of the ancestor (context::ancestor), plus each concurrent write's difference from it.
/// So a claim that nobody has changed stays as it is, and new claims with the same name are added up. With
/// context::has_unknown_past, the conflict stays unresolved. If all claims together exceed the available
/// amount, this amount is divided in proportion to the claims, in whole units. The grants then add up to
/// exactly the available amount, and none exceeds its claim. The available amount is the entry "available" in the
/// context's metadata or, without such an entry, the value in `resource_options`. A claim below 1 is invalid and leaves
/// the conflict unresolved.
///
/// A field with this strategy keeps the claims as a CRDT, and omits names that are granted nothing. It rejects a write
/// whose claims are invalid or exceed the available amount. The next write after a scaling makes the grants final.
[[nodiscard]] strategy<claims> resource_allocation(const resource_options& options = {});

/// Returns the claims unchanged if their sum is at most `available`. Otherwise, divides that amount in proportion to
/// the claims. Throws errc::negative_amount if `available` is negative, errc::invalid_operation for a claim below 1,
/// and errc::counter_overflow if the sum of the claims exceeds 2^63 - 1.
[[nodiscard]] claims share(const claims& asked, std::int64_t available);

// --- State machines.

template <std::totally_ordered State>
    requires byte_value<State>
struct state_machine {
    /// Pairs of (from, to).
    std::set<std::pair<State, State>> transitions;
    std::map<State, int> priority = {};

    /// Throws errc::invalid_operation if a field is invalid. The message names the field.
    void validate() const {
        if (transitions.empty()) {
            throw_error(errc::invalid_operation, "state_machine: expected transitions, found none");
        }
        for (const auto& [state, rank] : priority) {
            if (std::ranges::none_of(transitions, [&](const auto& each) { return each.second == state; })) {
                throw_error(errc::invalid_operation,
                            "state_machine: expected a transition to each state that has a priority, "
                            "found none to " +
                                shown(state));
            }
        }
    }

    [[nodiscard]] bool leads(const State& from, const State& to) const {
        return transitions.contains({from, to});
    }

    [[nodiscard]] bool has(const State& state) const {
        return std::ranges::any_of(
            transitions, [&](const auto& each) { return each.first == state || each.second == state; });
    }

    /// True if one or more transitions lead from `from` to `to`, without passing through `avoided` on the way.
    [[nodiscard]] bool has_path(const State& from, const State& to, const State* avoided = nullptr) const {
        std::set<State> reached;
        for (std::vector<const State*> open{&from}; !open.empty();) {
            const State& state = *open.back();
            open.pop_back();
            // The transitions from one state are adjacent. A State need not have a lowest value to search for.
            auto next = transitions.lower_bound({state, state});
            while (next != transitions.begin() && std::prev(next)->first == state) {
                --next;
            }
            for (; next != transitions.end() && next->first == state; ++next) {
                const State& target = next->second;
                if (reached.insert(target).second && (avoided == nullptr || target != *avoided)) {
                    open.push_back(&target);
                }
            }
        }
        return reached.contains(to);
    }

    [[nodiscard]] int priority_of(const State& state) const {
        const auto found = priority.find(state);
        return found != priority.end() ? found->second : 0;
    }
};

namespace detail {

template <class State>
[[nodiscard]] outcome<State> follow_paths(const state_machine<State>& machine, const context<State>& about) {
    const State* const start = about.current && machine.has(*about.current) ? &*about.current : nullptr;
    const sibling_set<State> legal = latest(about.siblings).where([&](const sibling<State>& each) {
        return start != nullptr ? machine.has_path(*start, each.value) : machine.has(each.value);
    });
    if (legal.empty()) {
        return about.current
                   ? outcome<State>::resolved(*about.current, "stays in " + shown(*about.current) +
                                                                  ": no sibling is a legal next state")
                   : outcome<State>::unresolved("expected a sibling with a state of the machine, or "
                                                "the current state, found neither");
    }
    const auto is_behind = [&](const State& one, const State& other, const State* avoided) {
        return machine.has_path(one, other, avoided) && !machine.has_path(other, one, avoided);
    };
    const sibling_set<State> furthest = legal.where([&](const sibling<State>& each) {
        return std::ranges::none_of(legal, [&](const sibling<State>& other) {
            return is_behind(each.value, other.value, nullptr) || is_behind(each.value, other.value, start);
        });
    });
    // Among equal priorities, `max_element` returns the first sibling. Sorting makes that one the latest write.
    const auto newest = newest_first(furthest);
    const sibling<State>& chosen = **std::ranges::max_element(
        newest, {}, [&](const sibling<State>* each) { return machine.priority_of(each->value); });
    return outcome<State>::resolved(
        chosen.value, (start != nullptr ? "legal from " + shown(*start) + ", " : "") + "highest priority (" +
                          std::to_string(machine.priority_of(chosen.value)) + ") of the " +
                          std::to_string(furthest.size()) + " furthest siblings, " + write_text(chosen));
}

template <class State>
[[nodiscard]] std::optional<std::string> check_step(const state_machine<State>& machine, const State* before,
                                                    const State& after) {
    if (!machine.has(after)) {
        return "expected a state of the machine, found " + shown(after);
    }
    if (before != nullptr && machine.has(*before) && *before != after && !machine.leads(*before, after)) {
        return "expected a transition from " + shown(*before) + ", found none to " + shown(after);
    }
    return std::nullopt;
}

} // namespace detail

/// Resolves conflicts between states of a state machine, so that the machine follows its paths and never goes back.
///
///   const state_machine<std::string> door{.transitions = {{"closed", "open"}, {"closed", "locked"}},
///                                         .priority = {{"locked", 1}}};
///   resolve({.siblings = {...}, .current = "closed"}, legal_transition(door));
///
/// A sibling (one of the concurrent writes) is legal if a path of one or more transitions leads to its state from the
/// current one. If the context has no current state, each state of the machine is legal. A sibling is behind another
/// one if a path leads from its state to the other's, but none leads back. Within a cycle, the same holds for the paths
/// that avoid the current state. Of the legal siblings that are not behind, the one whose state has the highest
/// priority wins, and among equals the last write. States without an entry in `priority` have priority 0. If no sibling
/// is legal, the machine keeps its current state; without one, the conflict stays unresolved.
///
/// A field with this strategy accepts a write only if it takes one transition, or keeps the state. An empty field is in
/// the state `State()`. If the machine has no such state, the first write may choose any of its states.
///
/// Throws like state_machine::validate().
template <class State>
[[nodiscard]] strategy<State> legal_transition(state_machine<State> machine) {
    machine.validate();
    return {"state_machine", std::bind_front(&detail::follow_paths<State>, machine),
            std::bind_front(&detail::check_step<State>, machine)};
}

// --- Counters, sets, maps and lists.

/// Returns the data type that a value's kind implies: "counter", "set", "map", "list" or "register".
[[nodiscard]] const char* data_type_of(const value& held) noexcept;

namespace detail {
[[nodiscard]] strategy<value> semantic_merge();
}

/// Resolves conflicts according to the meaning of the value. context::data_type names this meaning.
///
/// A sibling is dropped if another sibling's writer had already seen it. The rest are merged as follows,
/// relative to their common ancestor (context::ancestor) if it is known:
///
/// - "counter": the ancestor plus the sum of the siblings' differences from it. Without an ancestor, the sum of the
///   siblings. Values are integers or reals. If an integer total exceeds 64 bits, the conflict stays unresolved.
/// - "set": the elements that any sibling added, plus the ancestor's elements that no sibling removed. Without an
///   ancestor, the union. A removal wins over a sibling that merely kept the element.
/// - "map": each key has its own strategy, which sees only the siblings that changed the key. A change wins over a
///   concurrent removal, and a removal wins if nobody changed the key. If one key stays unresolved, so does the map.
/// - "list": a three-way merge along longest common subsequences with the ancestor. An item that any sibling removed is
///   gone. If several siblings insert items at the same place, those of the sibling with the lowest dot come first. If
///   two siblings insert equal items, both are kept. If the ancestor is unknown, the common subsequence of all siblings
///   is used instead. If a list differs from the ancestor by more than edits_max removals and insertions, the conflict
///   stays unresolved.
/// - "register" and unknown data types: the last writer.
///
/// These merges need the value from which all siblings derive, so context::has_unknown_past leaves the conflict
/// unresolved. A field of an agent has no such limit: it keeps the value as a CRDT, with the data type of its kind.
///
/// If any sibling is not of the value::kind that the data type requires, the last writer wins. An ancestor of another
/// kind is ignored. Source of the list merge: S. Khanna, K. Kunal, B. Pierce, A Formal Investigation of Diff3 (2007).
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
    /// Comparing two lists takes O(length * edits_max) time and O(edits_max^2) memory: up to 16 MB for 2'000. A field
    /// of an agent has no such limit.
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

// --- Vector clocks.

/// Resolves conflicts by vector clocks: the causally latest write wins.
///
///   resolve(about, vector_clock<value>());                         // fallback: semantic
///   resolve(about, vector_clock(first_writer<std::string>()));     // fallback: the first writer
///
/// A sibling is dropped if the writer of another sibling had already seen it. If several siblings are left, the
/// fallback decides. A sibling without a clock counts as concurrent with all others.
template <byte_value Value>
[[nodiscard]] strategy<Value> vector_clock(strategy<Value> fallback) {
    return {"vector_clock",
            [fallback](const context<Value>& about) {
                context<Value> concurrent = about;
                concurrent.siblings = latest(about.siblings);
                if (concurrent.siblings.size() == 1) {
                    const sibling<Value>& last = *concurrent.siblings.begin();
                    return outcome<Value>::resolved(last.value,
                                                    "the causally latest write, " + write_text(last));
                }
                outcome<Value> said = conflict::decide(fallback, concurrent);
                std::string why = std::to_string(concurrent.siblings.size()) + " concurrent writes, " +
                                  fallback.name + ": " + said.why();
                return said ? outcome<Value>::resolved(std::move(said).result(), std::move(why))
                            : outcome<Value>::unresolved(std::move(why));
            },
            fallback.check, fallback.plan};
}

template <byte_value Value>
[[nodiscard]] strategy<Value> vector_clock() {
    if constexpr (std::same_as<Value, value>) {
        return vector_clock(semantic<Value>());
    } else {
        return vector_clock(last_writer<Value>());
    }
}

// --- The registry.

/// Finds strategies by name or by data type, so that a program's configuration can select a strategy.
///
///   registry<value> rules;                                                     // has the standard strategies
///   rules.add(map_merge({.by_key = {{"visits", counter_merge()}}}), "page");
///   rules.use("page", "page");                                                 // data type, strategy
///   rules.use("title", "first_writer");
///   const auto found = rules.resolve(about);                                   // selects by about.data_type
///
/// A new registry contains `last_writer`, `first_writer` and `vector_clock`. A `registry<value>` also has `semantic`,
/// and `counter`, `set`, `map` and `list`, each used for the data type of the same name. The data type "register" and
/// unknown data types use `last_writer`. Replicas reach the same decisions only if they have the same rules.
template <byte_value Value>
class registry {
public:
    registry() {
        add(last_writer<Value>());
        add(first_writer<Value>());
        add(vector_clock<Value>());
        if constexpr (std::same_as<Value, value>) {
            add(semantic<Value>());
            for (strategy<value>& each :
                 std::array{counter_merge(), set_merge(), map_merge(), list_merge()}) {
                const std::string name = each.name;
                add(std::move(each));
                use(name, name);
            }
        }
        use("register", "last_writer");
    }

    /// Adds or replaces a strategy under its own name. Throws errc::invalid_operation if the strategy has no function.
    void add(strategy<Value> added) {
        std::string name = added.name;
        add(std::move(added), name);
    }

    /// Like `add(added)`, but uses `name` instead of the strategy's own name.
    void add(strategy<Value> added, const std::string& name) {
        if (!added.decide) {
            throw_error(errc::invalid_operation,
                        "expected a function in the strategy " + quoted_text(name) + ", found none");
        }
        added.name = name;
        strategies_.insert_or_assign(name, std::move(added));
    }

    /// Selects the strategy for a data type. Throws errc::invalid_operation if the strategy is unknown.
    void use(const std::string& data_type, std::string_view name) {
        (void)named(name);
        by_data_type_.insert_or_assign(data_type, std::string(name));
    }

    /// Throws errc::invalid_operation if the name is unknown. The reference is valid until the strategy is replaced.
    [[nodiscard]] const strategy<Value>& named(std::string_view name) const {
        const auto found = strategies_.find(name);
        if (found == strategies_.end()) {
            throw_error(errc::invalid_operation,
                        "expected the name of a strategy, found " + quoted_text(name) + ": add it first");
        }
        return found->second;
    }

    /// Returns `last_writer` for an unknown data type. The reference is valid until the strategy is replaced.
    [[nodiscard]] const strategy<Value>& for_data_type(std::string_view data_type) const {
        const auto found = by_data_type_.find(data_type);
        return named(found != by_data_type_.end() ? std::string_view(found->second) : "last_writer");
    }

    [[nodiscard]] outcome<resolution<Value>> resolve(const context<Value>& about) const {
        return conflict::resolve(about, for_data_type(about.data_type));
    }

private:
    std::map<std::string, strategy<Value>, std::less<>> strategies_;
    std::map<std::string, std::string, std::less<>> by_data_type_;
};

} // namespace phoenix::crdt::conflict
