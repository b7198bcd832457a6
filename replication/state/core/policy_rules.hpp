// The rules for policies. The compiler checks them for constant policies, and schema::add() checks all others.
#pragma once

#include <phoenix/crdt/forgetting.hpp>
#include <phoenix/replication/state/policy.hpp>

#include <chrono>
#include <concepts>

namespace phoenix::crdt::conflict {
class value;
}

namespace phoenix::replication::state::detail {

/// The properties of a field that limit its policy.
struct field_traits {
    bool is_crdt = false;
    bool is_removable = false;
    /// True if the strategy `semantic` can merge values of the field's type.
    bool has_semantics = false;
    /// True if the field was given a crdt::conflict::strategy.
    bool has_strategy = false;
};

/// True if T merges by itself. A type with only some members of a CRDT counts too, and gets a compile error later.
template <class T>
concept mergeable = requires(T& mine, const T& theirs) { mine.join(theirs); };

template <class T>
[[nodiscard]] constexpr field_traits traits_of(bool has_strategy) noexcept {
    return {mergeable<T>, crdt::removable<T>, mergeable<T> || std::same_as<T, crdt::conflict::value>,
            has_strategy};
}

/// Throws std::invalid_argument. In a constant expression, the call is a compile error that shows `advice`.
[[noreturn]] void impossible_policy(const char* advice);

constexpr void require(bool holds, const char* advice) {
    if (!holds) {
        impossible_policy(advice);
    }
}

constexpr void check_storage(const policy& chosen, const field_traits& field) {
    const tier where = chosen.consistency();
    const bool is_volatile = chosen.durability() == durability_level::memory;
    require(chosen.factor() >= 1 && chosen.factor() <= policy::factor_max,
            "expected a replication factor from 1 to 9");
    require(where != tier::local || is_volatile,
            "a local field is only in memory: use policy::persistent for a disk");
    require(where != tier::cache || is_volatile,
            "a cached field is only in memory: use policy::persistent for a disk");
    require(where != tier::persistent || !is_volatile,
            "a persistent field needs a disk: use policy::crdt for memory");
    require(where != tier::cache || !field.is_crdt,
            "the cache holds plain values: use policy::crdt for a CRDT");
    if (const auto ttl = chosen.ttl()) {
        require(ttl->count() > 0 && *ttl <= std::chrono::years(100),
                "expected a TTL from 1 ms to 100 years: leave it out for no TTL");
        require(!field.is_crdt || field.is_removable || where == tier::local || where == tier::consensus,
                "a TTL needs a removable CRDT, such as folding_counter, or_set or or_map");
    }
}

constexpr void check_strategy(const policy& chosen, const field_traits& field) {
    const conflict_strategy rule = chosen.conflicts();
    const bool is_default = rule == conflict_strategy::last_writer && !field.has_strategy;
    require(!field.is_crdt || is_default || (rule == conflict_strategy::semantic && !field.has_strategy),
            "a CRDT merges by its own rules: give a conflict strategy only to a plain value");
    require(chosen.consistency() != tier::cache || is_default,
            "a cached field has no concurrent writes: leave the conflict strategy out");
    require(rule != conflict_strategy::custom || field.has_strategy,
            "a custom strategy needs a function: pass a crdt::conflict::strategy after the policy");
    require(!field.has_strategy || rule == conflict_strategy::last_writer ||
                rule == conflict_strategy::custom,
            "expected one conflict strategy: remove with_conflicts() or the function");
    require(rule != conflict_strategy::semantic || field.has_semantics,
            "semantic merging needs a CRDT or a crdt::conflict::value: change the type or the policy");
}

/// Calls impossible_policy() if a field cannot have this policy.
constexpr void check(const policy& chosen, const field_traits& field) {
    check_storage(chosen, field);
    check_strategy(chosen, field);
}

/// A policy that the compiler has checked for a field of type T. Wrap other policies in runtime_policy().
template <class T, bool HasStrategy>
struct constant_or_runtime_policy {
    consteval constant_or_runtime_policy(const policy& given) : chosen(given) {
        check(given, traits_of<T>(HasStrategy));
    }

    constant_or_runtime_policy(const runtime_policy& given) noexcept : chosen(given.chosen) {}

    policy chosen;
};

} // namespace phoenix::replication::state::detail
