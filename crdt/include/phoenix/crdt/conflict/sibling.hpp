// The context, which is the input of a conflict strategy (strategy.hpp). A context consists of the writes in conflict
// (siblings), and of facts about the object that was written.
//
//   context<std::string> title{.object = "page/7", .siblings = {{.by = d1, .time = t1, .value = "Tea"},
//                                                               {.by = d2, .time = t2, .value = "Teas"}}};
//
// Siblings are writes to the same object that have not replaced each other. Each has a dot as its id (replica.hpp), so
// equal values written by two replicas are two siblings. A `sibling_set` is sorted by dot, so strategies do not depend
// on the order of arrival.
#pragma once

#include <phoenix/crdt/bytes.hpp>
#include <phoenix/crdt/explain.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>
#include <phoenix/crdt/kept.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/crdt/version_vector.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <initializer_list>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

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

} // namespace phoenix::crdt::conflict
