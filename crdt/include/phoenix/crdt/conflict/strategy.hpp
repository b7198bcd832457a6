// Resolution of conflicts between concurrent writes: start here.
//
//   using namespace phoenix::crdt::conflict;
//   mv_register<versioned<value>> stored;                     // stores times and clocks
//   (void)set(stored, here, value(3), now);
//   ...                                                       // joins add siblings
//   if (in_conflict(stored)) {
//       const auto found = resolve(context_of(stored, {.data_type = "counter"}), semantic<value>());
//       if (found) {
//           const auto delta = apply(stored, here, found.result(), now);   // replaces the siblings; send *delta
//       } else {
//           log(found.why());                                              // the siblings stay, nothing is lost
//       }
//   }
//
// A strategy is a name and a function. The function maps a context to a value, or to the reason why there
// is none. A context consists of the siblings, which are the writes in conflict, and of facts about their object.
// resolve() calls the function, and wraps the result in a `resolution`. Given equal contexts, all replicas agree.
//
// | header | strategies |
// | --- | --- |
// | this one | last_writer, first_writer: the latest or the earliest write, by hybrid time |
// | `manual.hpp` | manual: a queue for decisions by a person or a program |
// | `semantic.hpp` | semantic: merges counters, sets, maps (key by key) and lists; else the last writer wins |
// | `semantic.hpp` | vector_clock: the causally latest write; a fallback decides between concurrent ones |
// | `semantic.hpp` | configuration: the newest valid value, else the last known good one |
// | `semantic.hpp` | metrics: adds counters, merges histograms, unites sets, takes the latest gauge |
// | `semantic.hpp` | legal_transition: the state that is furthest along a legal path; else by priority |
// | `semantic.hpp` | resource_allocation: grants all claims if they fit, else scales them down |
//
// The `registry` in semantic.hpp finds a strategy by name or by data type.
//
// The caller may set `ancestor`, `current` and `metadata` in the context. These fields must then be equal on all
// replicas. Define your own strategy as `strategy<V>{"mine", function}`. The function must depend only on its argument,
// not on clocks, random numbers or local state. If the function throws, the conflict stays unresolved. Strategies are
// thread-safe unless noted.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <algorithm>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <initializer_list>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

// --- Siblings and their context.

/// One of the writes to an object that have not replaced each other. Each has a dot as its id (replica.hpp), so equal
/// values written by two replicas are two siblings.
template <byte_value Value>
struct sibling {
    dot by;
    timestamp time;
    /// The writes that the writer had seen, including this one. If empty, this write is concurrent with all others.
    version_vector clock;
    Value value;
    /// Keeps the members of `value` that only a later release knows (kept.hpp). Reset it if you change `value`.
    [[no_unique_address]] crdt::detail::writer_bytes<Value> bytes = {};

    /// True if the writer had seen `other` when it wrote this sibling.
    [[nodiscard]] bool saw(const sibling& other) const {
        return clock != version_vector() && other.clock != version_vector() &&
               other.clock.happens_before(clock);
    }

    void write(byte_writer& out) const {
        write_value(out, by);
        write_value(out, time);
        write_value(out, clock);
        bytes.write(out, value);
    }

    [[nodiscard]] static sibling read(byte_reader& in) {
        const dot by = read_value<dot>(in);
        auto time = read_value<timestamp>(in);
        auto clock = read_value<version_vector>(in);
        crdt::detail::writer_bytes<Value> bytes;
        Value value = bytes.read(in);
        return {by, time, std::move(clock), std::move(value), std::move(bytes)};
    }
};

/// Siblings, sorted by dot, so that strategies do not depend on the order of arrival.
template <byte_value Value>
class sibling_set {
public:
    sibling_set() = default;

    /// Takes siblings in any order. Throws errc::invalid_operation if two different siblings have the same dot.
    sibling_set(std::vector<sibling<Value>> all) : sorted_(std::move(all)) {
        std::ranges::sort(sorted_, {}, &sibling<Value>::by);
        const auto repeated = std::ranges::unique(
            sorted_, [](const auto& a, const auto& b) { return a.by == b.by && (expect_equal(a, b), true); });
        sorted_.erase(repeated.begin(), repeated.end());
    }

    sibling_set(std::initializer_list<sibling<Value>> all) : sibling_set(std::vector<sibling<Value>>(all)) {}

    [[nodiscard]] std::size_t size() const noexcept { return sorted_.size(); }

    [[nodiscard]] bool empty() const noexcept { return sorted_.empty(); }

    [[nodiscard]] auto begin() const noexcept { return sorted_.begin(); }

    [[nodiscard]] auto end() const noexcept { return sorted_.end(); }

    [[nodiscard]] std::vector<dot> dots() const {
        std::vector<dot> all;
        for (const auto& each : sorted_) {
            all.push_back(each.by);
        }
        return all;
    }

    template <class Predicate>
    [[nodiscard]] sibling_set where(Predicate wanted) const {
        sibling_set kept;
        std::ranges::copy_if(sorted_, std::back_inserter(kept.sorted_), wanted);
        return kept;
    }

    friend bool operator==(const sibling_set& a, const sibling_set& b) {
        return a.size() == b.size() && encode(a) == encode(b);
    }

    void write(byte_writer& out) const { write_value(out, sorted_); }

    [[nodiscard]] static sibling_set read(byte_reader& in) {
        sibling_set made;
        for (std::size_t left = in.read_count(least_bytes, "siblings"); left > 0; --left) {
            const std::size_t at = in.position();
            auto each = sibling<Value>::read(in);
            if (!made.empty() && each.by <= made.sorted_.back().by) {
                byte_reader::fail_at(at, "siblings in ascending order of their dots, each once");
            }
            made.sorted_.push_back(std::move(each));
        }
        return made;
    }

private:
    /// A lower bound for the size of an encoded sibling: three bytes for its dot and two for its time.
    static constexpr std::size_t least_bytes = 5;

    static void expect_equal(const sibling<Value>& a, const sibling<Value>& b) {
        if (encode(a) != encode(b)) {
            throw_error(errc::invalid_operation, "expected one value for the dot " + to_string(a.by) +
                                                     ", found two: a replica that was restored from a backup "
                                                     "must start a new incarnation");
        }
    }

    std::vector<sibling<Value>> sorted_;
};

/// Returns the siblings that are not outdated. A sibling is outdated if the writer of another one had already seen it.
template <byte_value Value>
[[nodiscard]] sibling_set<Value> latest(const sibling_set<Value>& siblings) {
    return siblings.where([&](const sibling<Value>& each) {
        return std::ranges::none_of(siblings, [&](const sibling<Value>& other) { return other.saw(each); });
    });
}

/// A conflict as a strategy sees it. Everything but the siblings is optional.
///
///   context<std::string> title{.object = "page/7", .siblings = {{.by = d1, .time = t1, .value = "Tea"},
///                                                               {.by = d2, .time = t2, .value = "Teas"}}};
template <byte_value Value>
struct context {
    /// Name of the object in conflict. A `manual_queue` identifies conflicts by this name.
    std::string object = {};
    /// Type of the object. The strategy `semantic` knows "counter", "set", "map", "list" and "register"; a registry can
    /// add others.
    std::string data_type = {};
    /// The kind of operation that caused the writes. Only for strategies that depend on the operation.
    std::string operation_type = {};
    sibling_set<Value> siblings = {};
    /// The value from which all siblings were derived.
    std::optional<Value> ancestor = {};
    /// The value in force until the conflict is resolved, such as the last known good configuration.
    std::optional<Value> current = {};
    std::map<std::string, std::string, std::less<>> metadata = {};
    /// The dots that a resolution replaces in the register; if empty, the dots of `siblings` are used. The two differ
    /// if the register contains an earlier resolution. This list then has the dot of that resolution, whereas
    /// `siblings` has the original writes that it resolved (versioned.hpp).
    std::vector<dot> replaces = {};
    /// True if the conflict is about only a part of the object, such as a key of a map.
    bool is_part = false;
    /// True if the siblings may share changes that `ancestor` lacks, or if they share some and there is no `ancestor`.
    /// The strategies that merge changes then leave the conflict unresolved.
    bool has_unknown_past = false;
};

/// Returns the writes that all siblings had seen, by their clocks. Returns nothing if some of them share further
/// writes, since no value is then the ancestor of all.
template <byte_value Value>
[[nodiscard]] std::optional<version_vector> common_past(const sibling_set<Value>& siblings) {
    std::optional<version_vector> common;
    for (auto one = siblings.begin(); one != siblings.end(); ++one) {
        for (auto other = siblings.begin(); other != one; ++other) {
            version_vector shared;
            for (const version_vector::entry each : one->clock) {
                shared.advance(each.replica, std::min(each.counter, other->clock.at(each.replica)));
            }
            if (common && *common != shared) {
                return std::nullopt;
            }
            common = std::move(shared);
        }
    }
    return common.value_or(version_vector());
}

namespace detail {

// Hides the `to_string` functions of outer namespaces, so that only the value's own namespace is searched. An outer
// function could accept the value through an implicit conversion.
void to_string();

template <class Value>
concept has_text = requires(const Value& value) {
    { to_string(value) } -> std::convertible_to<std::string>;
};

template <has_text Value>
[[nodiscard]] std::string text_of(const Value& value) {
    return to_string(value);
}

} // namespace detail

/// Returns a value as readable text. Uses `to_string(value)` if the value's own namespace has such a function.
template <byte_value Value>
[[nodiscard]] std::string shown(const Value& value) {
    if constexpr (detail::has_text<Value>) {
        return detail::text_of(value);
    } else {
        return value_text(value);
    }
}

// --- Outcomes and resolutions.

/// The outcome of resolving a conflict: a result, or the reason why there is none.
///
///   if (const outcome<resolution<std::string>> found = resolve(about, last_writer<std::string>())) {
///       use(found.result().value);
///   } else {
///       log(found.why());       // "queued as number 3 for a decision by hand"
///   }
///
/// An unresolved conflict is not an error: the concurrent values stay as they are, and no write is lost.
template <class Result>
class [[nodiscard]] outcome {
public:
    static outcome resolved(Result result, std::string why) {
        outcome made(std::move(why));
        made.result_.emplace(std::move(result));
        return made;
    }

    static outcome unresolved(std::string why) { return outcome(std::move(why)); }

    [[nodiscard]] bool is_resolved() const noexcept { return result_.has_value(); }

    [[nodiscard]] explicit operator bool() const noexcept { return is_resolved(); }

    /// Precondition: is_resolved().
    [[nodiscard]] const Result& result() const& {
        PHOENIX_ASSERT(result_, "only a resolved outcome has a result: ask is_resolved() first");
        return *result_;
    }

    [[nodiscard]] Result result() && {
        PHOENIX_ASSERT(result_, "only a resolved outcome has a result: ask is_resolved() first");
        return *std::move(result_);
    }

    /// A human-readable line: the rule that decided, or the reason why there is no result.
    [[nodiscard]] const std::string& why() const noexcept { return why_; }

private:
    explicit outcome(std::string why) : why_(std::move(why)) {}

    std::optional<Result> result_;
    std::string why_;
};

/// The result of a resolved conflict, as a value that can be written back, sent and explained.
///
///   const auto found = resolve(about, last_writer<std::string>());
///   if (found) {
///       to_string(explain(found.result()));   // the winner, the rule, and the writes that lost
///   }
///
/// The apply() functions of versioned.hpp write a resolution back into a register.
template <byte_value Value>
struct resolution {
    Value value;
    /// The dots that the resolution replaces, ascending.
    std::vector<dot> supersedes;
    /// Name of the strategy or person that decided.
    std::string decided_by;
    std::string why;
    /// The siblings (the writes in conflict) from which a strategy derived the value. Empty for a manual decision.
    sibling_set<Value> stands_for;
    /// The common ancestor of these siblings, if it is known.
    std::optional<Value> ancestor;

    friend bool operator==(const resolution& a, const resolution& b) { return encode(a) == encode(b); }

    void explain(explanation& facts) const {
        using verdict = explanation::verdict;
        facts.add(verdict::stands, shown(value), decided_by + ": " + why);
        for (const sibling<Value>& each : stands_for) {
            const bool won = encode(each.value) == encode(value);
            facts.add(won ? verdict::stands : verdict::loses, shown(each.value), "at " + to_string(each.time),
                      {each.by});
        }
        for (const dot& each : supersedes) {
            facts.add(verdict::gone, {}, "superseded", {each});
        }
    }

    void write(byte_writer& out) const {
        write_value(out, value);
        out.write_varint(supersedes.size());
        for (const dot& each : supersedes) {
            write_value(out, each);
        }
        write_value(out, decided_by);
        write_value(out, why);
        write_value(out, stands_for);
        write_value(out, ancestor);
    }

    [[nodiscard]] static resolution read(byte_reader& in) {
        Value value = read_value<Value>(in);
        std::vector<dot> supersedes;
        for (std::size_t left = in.read_count(3, "dots"); left > 0; --left) {
            const std::size_t at = in.position();
            const dot each = read_value<dot>(in);
            if (!supersedes.empty() && each <= supersedes.back()) {
                byte_reader::fail_at(at, "dots in ascending order, each once");
            }
            supersedes.push_back(each);
        }
        std::string decided_by = read_value<std::string>(in);
        std::string why = read_value<std::string>(in);
        auto stands_for = sibling_set<Value>::read(in);
        return {std::move(value), std::move(supersedes), std::move(decided_by),
                std::move(why),   std::move(stands_for), read_value<std::optional<Value>>(in)};
    }
};

// --- Strategies.

namespace detail {
struct merge_plan;
}

template <byte_value Value>
struct strategy {
    std::string name;
    /// Called with at least one sibling.
    std::function<outcome<Value>(const context<Value>&)> decide;
    /// Optional. Returns the reason why `after` may not replace `before`, or nothing if it may. A field of an agent
    /// asks before each write. `before` is null if the write is no step from a value: a manual decision, or a restore.
    std::function<std::optional<std::string>(const Value* before, const Value& after)> check = {};
    /// Set by the strategies that merge changes. A field then keeps its value as a CRDT, and does not call `decide`.
    std::shared_ptr<const detail::merge_plan> plan = {};
};

/// Calls the strategy. If there are no siblings, or if the strategy throws, the outcome is unresolved.
template <byte_value Value>
[[nodiscard]] outcome<Value> decide(const strategy<Value>& by, const context<Value>& about) {
    if (about.siblings.empty()) {
        return outcome<Value>::unresolved("expected siblings, found none: there is no conflict");
    }
    try {
        return by.decide(about);
    } catch (const std::exception& e) {
        return outcome<Value>::unresolved(by.name + " failed: " + e.what());
    } catch (...) {
        return outcome<Value>::unresolved(by.name +
                                          " failed: it threw something other than a std::exception");
    }
}

template <byte_value Value>
[[nodiscard]] outcome<resolution<Value>> resolve(const context<Value>& about, const strategy<Value>& by) {
    outcome<Value> said = decide(by, about);
    std::string why = said.why();
    if (!said) {
        return outcome<resolution<Value>>::unresolved(std::move(why));
    }
    resolution<Value> made{.value = std::move(said).result(),
                           .supersedes = about.replaces.empty() ? about.siblings.dots() : about.replaces,
                           .decided_by = by.name,
                           .why = why,
                           .stands_for = about.siblings,
                           .ancestor = about.ancestor};
    return outcome<resolution<Value>>::resolved(std::move(made), std::move(why));
}

// --- The last writer and the first writer.

/// A total order of writes that is the same on all replicas.
///
/// Writes are ordered by timestamp (hybrid_clock.hpp), then by replica, then by a hash of the value, and finally by the
/// number that the replica gave the write. So there are no ties.
struct writer_order {
    timestamp time;
    replica_id replica;
    std::uint64_t value_hash = 0;
    std::uint64_t counter = 0;

    friend auto operator<=>(const writer_order&, const writer_order&) = default;
};

template <byte_value Value>
[[nodiscard]] writer_order order_of(const sibling<Value>& written) {
    return {written.time, written.by.replica, bytes_hash(written.value), written.by.counter};
}

/// The pointers are valid until the set changes.
template <byte_value Value>
[[nodiscard]] std::vector<const sibling<Value>*> newest_first(const sibling_set<Value>& siblings) {
    std::vector<std::pair<writer_order, const sibling<Value>*>> ordered;
    for (const sibling<Value>& each : siblings) {
        ordered.emplace_back(order_of(each), &each);
    }
    std::ranges::sort(ordered, std::ranges::greater(), [](const auto& each) { return each.first; });
    std::vector<const sibling<Value>*> newest;
    for (const auto& [order, each] : ordered) {
        newest.push_back(each);
    }
    return newest;
}

template <byte_value Value>
[[nodiscard]] std::string write_text(const sibling<Value>& written) {
    return to_string(written.by) + " at " + to_string(written.time);
}

template <byte_value Value>
[[nodiscard]] strategy<Value> last_writer() {
    return {"last_writer", [](const context<Value>& about) {
                const sibling<Value>& last = *newest_first(about.siblings).front();
                return outcome<Value>::resolved(last.value, "the last of " +
                                                                std::to_string(about.siblings.size()) +
                                                                " writes, " + write_text(last));
            }};
}

template <byte_value Value>
[[nodiscard]] strategy<Value> first_writer() {
    return {"first_writer", [](const context<Value>& about) {
                const sibling<Value>& first = *newest_first(about.siblings).back();
                return outcome<Value>::resolved(first.value, "the first of " +
                                                                 std::to_string(about.siblings.size()) +
                                                                 " writes, " + write_text(first));
            }};
}

} // namespace phoenix::crdt::conflict
