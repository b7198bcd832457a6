// Keeps concurrent writes (siblings) and their clocks in a register, and writes resolutions back into the register.
//
//   mv_register<versioned<value>> stored;
//   auto delta = set(stored, here, value("Tea"), now);            // stores the time and the clock too
//   stored.join(theirs);
//   if (in_conflict(stored)) {
//       if (const auto found = resolve(context_of(stored), semantic<value>())) {
//           if (const auto change = apply(stored, here, found.result(), now)) { send(*change); }
//       }
//   }
//   value_of(stored);                                             // empty while there is a conflict
//
// A resolution replaces exactly the siblings from which it was made. If other siblings have arrived since, apply() does
// nothing, and the conflict must be resolved again.
//
// An automatic resolution (by any strategy but `manual`) is not a new write. It contains a copy of the siblings that it
// resolved. If a concurrent write or a resolution of other siblings arrives, the conflict is resolved again from the
// original siblings. So replicas that resolve concurrently reach the same value, even if each saw only some of the
// siblings. No increment is counted twice. If replicas resolve the same siblings with different strategies, one of
// the results wins on all replicas. Manual decisions and plain writes replace all values that the writer has seen.
//
// The clock of a write has one entry per replica: the highest write number that the register had seen from that
// replica. The writer's own entry is the number of the new write. A replica's earlier writes are treated as seen too,
// because each write replaces all earlier ones of the same replica.
#pragma once

#include <phoenix/crdt/conflict/strategy.hpp>
#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/register.hpp>

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

// --- Siblings without clocks, in a `causal_register`.
//
//   causal_register<settings> running;
//   if (in_conflict(running)) {
//       const auto found = resolve(context_of(running, {.current = last_good}), configuration(check));
//       if (found) { send(apply(running, here, found.result(), now)); }
//   }
//
// The siblings have timestamps but no version vectors, so strategies treat all of them as concurrent. A resolution
// replaces the siblings from which it was made. A sibling that arrived in the meantime stays, and conflicts with the
// resolution. If several replicas resolve the same conflict concurrently and get the same result, the register contains
// this result several times. Equal siblings do not count as a conflict.
//
// A resolution can be a sibling in a later conflict, like any other write. So once a write has been replaced, the
// past of the siblings is unknown, and strategies that merge changes leave the conflict unresolved: use these with
// `versioned` values. `last_writer`, `first_writer`, `configuration` and `legal_transition` always work.

/// Returns a copy of `about`, with its siblings replaced by those of the register.
template <class Value>
[[nodiscard]] context<Value> context_of(const causal_register<Value>& stored, context<Value> about = {}) {
    std::vector<sibling<Value>> all;
    for (const auto& [by, time, value] : stored.siblings()) {
        all.push_back({by, time, {}, value});
    }
    about.siblings = std::move(all);
    about.replaces.clear();
    about.has_unknown_past = stored.context().count() > stored.size();
    return about;
}

template <class Value>
[[nodiscard]] bool in_conflict(const causal_register<Value>& stored) {
    const Value* const shown = stored.value();
    return std::ranges::any_of(stored.siblings(), [&](const auto& each) {
        return !crdt::detail::same_value<Value>(each.value, *shown);
    });
}

/// Replaces the resolved siblings by the resolution and returns the change. Does nothing if these siblings are gone.
template <class Value>
causal_register<Value> apply(causal_register<Value>& stored, const replica_id& here,
                             const resolution<Value>& decided, const timestamp& time) {
    causal_context resolved;
    for (const dot& each : decided.supersedes) {
        resolved.insert(each);
    }
    return stored.resolve(here, decided.value, time, resolved);
}

// --- Siblings with clocks, in a register of `versioned` values.

template <byte_value Value>
struct versioned {
    static constexpr bool is_canonical = canonical_value<Value>;

    /// Time and clock of a write. Both are empty in an automatic resolution, which is not a new write.
    timestamp time;
    version_vector clock;
    Value value;
    sibling_set<Value> stands_for = {};
    std::optional<Value> ancestor = {};
    /// Keeps the members of `value` that only a later release knows (kept.hpp). Reset it if you change `value`.
    [[no_unique_address]] crdt::detail::writer_bytes<Value> bytes = {};

    friend bool operator==(const versioned& a, const versioned& b) { return encode(a) == encode(b); }

    void write(byte_writer& out) const {
        write_value(out, time);
        write_value(out, clock);
        bytes.write(out, value);
        write_value(out, stands_for);
        write_value(out, ancestor);
    }

    [[nodiscard]] static versioned read(byte_reader& in) {
        auto time = read_value<timestamp>(in);
        auto clock = read_value<version_vector>(in);
        crdt::detail::writer_bytes<Value> bytes;
        Value value = bytes.read(in);
        auto stands_for = sibling_set<Value>::read(in);
        return {time,
                std::move(clock),
                std::move(value),
                std::move(stands_for),
                read_value<std::optional<Value>>(in),
                std::move(bytes)};
    }
};

/// A register of versioned values, such as `mv_register<versioned<value>>`.
template <class Register>
concept versioned_register = requires(Register& stored, const replica_id& here) {
    typename Register::value_type;
    { stored.set(here, std::declval<typename Register::value_type>()) } -> std::same_as<Register>;
    { stored.context() } -> std::convertible_to<const causal_context&>;
    stored.siblings();
} && std::same_as<typename Register::value_type, versioned<decltype(Register::value_type::value)>>;

template <versioned_register Register>
using value_in = decltype(Register::value_type::value);

namespace detail {

template <byte_value Value>
[[nodiscard]] sibling_set<Value> siblings_of(const dot& by, const versioned<Value>& written) {
    if (!written.stands_for.empty()) {
        return written.stands_for;
    }
    return {{by, written.time, written.clock, written.value, written.bytes}};
}

/// Returns the bytes of the latest sibling whose known members equal `value`, if there is one.
template <byte_value Value>
[[nodiscard]] crdt::detail::writer_bytes<Value> bytes_of_choice(const sibling_set<Value>& siblings,
                                                                const Value& value) {
    const sibling<Value>* found = nullptr;
    if constexpr (!canonical_value<Value>) {
        for (const sibling<Value>& each : siblings) {
            if ((found == nullptr || found->time <= each.time) && encode(each.value) == encode(value)) {
                found = &each;
            }
        }
    }
    return found != nullptr ? found->bytes : crdt::detail::writer_bytes<Value>();
}

[[nodiscard]] inline version_vector next_clock(const causal_context& seen, const replica_id& here) {
    version_vector clock;
    seen.for_each_interval(
        [&](const replica_id& replica, std::uint64_t, std::uint64_t last) { clock.advance(replica, last); });
    if (const dot_clock* const dots = dot_clock::of(here); dots != nullptr && dots->floor > 0) {
        // A watermark can put any lower number into another writer's clock, and this write would then look outdated.
        clock.advance(here, dots->floor);
    }
    (void)clock.tick(here);
    return clock;
}

} // namespace detail

/// Replaces the register's current values by `value` and returns the change.
template <versioned_register Register>
Register set(Register& stored, const replica_id& here, value_in<Register> value, const timestamp& time) {
    return stored.set(
        here, {.time = time, .clock = detail::next_clock(stored.context(), here), .value = std::move(value)});
}

/// Returns a copy of the context `about`, filled with the register's siblings. A stored resolution is expanded into the
/// siblings that it resolved. Outdated siblings are left out (see latest() in strategy.hpp). If the given context has
/// no ancestor, that of a stored resolution is used, if its siblings had the same common past.
template <versioned_register Register>
[[nodiscard]] context<value_in<Register>> context_of(const Register& stored,
                                                     context<value_in<Register>> about = {}) {
    std::vector<sibling<value_in<Register>>> all;
    about.replaces.clear();
    for (const auto& [by, written] : stored.siblings()) {
        const auto own = detail::siblings_of(by, written);
        all.insert(all.end(), own.begin(), own.end());
        about.replaces.push_back(by);
    }
    std::ranges::sort(about.replaces);
    about.siblings = latest(sibling_set<value_in<Register>>(std::move(all)));
    const std::optional<version_vector> past = common_past(about.siblings);
    for (const auto& [by, written] : stored.siblings()) {
        if (!about.ancestor && past && common_past(written.stands_for) == past) {
            about.ancestor = written.ancestor;
        }
    }
    about.has_unknown_past = !past || (!about.ancestor && !past->empty());
    return about;
}

/// Returns the register's value if the register holds a single write, or a resolution that covers all siblings. If
/// there are several such resolutions, uses the one with the highest dot. Returns nothing if the register is empty or
/// in conflict.
template <versioned_register Register>
[[nodiscard]] std::optional<value_in<Register>> value_of(const Register& stored) {
    const auto siblings = context_of(stored).siblings;
    const typename Register::value_type* found = nullptr;
    for (const auto& [by, written] : stored.siblings()) {
        if (detail::siblings_of(by, written) == siblings) {
            found = &written;
        }
    }
    return found != nullptr ? std::optional(found->value) : std::nullopt;
}

template <versioned_register Register>
[[nodiscard]] bool in_conflict(const Register& stored) {
    return !stored.empty() && !value_of(stored);
}

/// Replaces the resolved siblings by the resolution and returns the change. If the register's siblings have changed in
/// the meantime, returns nothing and leaves the register unchanged.
template <versioned_register Register>
[[nodiscard]] std::optional<Register> apply(Register& stored, const replica_id& here,
                                            const resolution<value_in<Register>>& decided,
                                            const timestamp& time) {
    const auto about = context_of(stored);
    if (about.replaces != decided.supersedes) {
        return std::nullopt;
    }
    const auto bytes = detail::bytes_of_choice(about.siblings, decided.value);
    if (decided.stands_for.empty()) {
        return stored.set(here, {.time = time,
                                 .clock = detail::next_clock(stored.context(), here),
                                 .value = decided.value,
                                 .bytes = bytes});
    }
    return stored.set(here, {.time = {},
                             .clock = {},
                             .value = decided.value,
                             .stands_for = decided.stands_for,
                             .ancestor = decided.ancestor,
                             .bytes = bytes});
}

} // namespace phoenix::crdt::conflict
