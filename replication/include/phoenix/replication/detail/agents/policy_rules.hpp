// The rules for policies. The compiler checks them for constant policies, and schema::add() checks all others.
#pragma once

#include <phoenix/crdt/gc.hpp>
#include <phoenix/replication/agents/policy.hpp>
#include <phoenix/replication/detail/advice.hpp>

#include <chrono>
#include <concepts>

namespace phoenix::crdt::conflict {
class value;
}

namespace phoenix::replication::agents::detail {

/// The properties of a field that limit its policy.
struct field_traits {
    bool is_crdt = false;
    bool is_removable = false;
    /// True if the strategy `semantic` can merge values of the field's type.
    bool has_semantics = false;
    /// True if the field was given a crdt::conflict::strategy.
    bool has_strategy = false;
};

using replication::detail::mergeable;

/// A CRDT that is stored with a deadline. A record is not, since a later release may append a field that is not removable.
template <class T>
concept expirable_field = crdt::removable<T> && !crdt::has_extensible_fields<T>;

template <class T>
[[nodiscard]] constexpr field_traits traits_of(bool has_strategy) noexcept {
    return {mergeable<T>, expirable_field<T>, mergeable<T> || std::same_as<T, crdt::conflict::value>,
            has_strategy};
}

[[nodiscard]] constexpr bool is_volatile(const policy& chosen) noexcept {
    return chosen.durability() == durability_level::memory;
}

[[nodiscard]] constexpr bool can_expire(const policy& chosen, const field_traits& field) noexcept {
    return !field.is_crdt || field.is_removable || chosen.consistency() == tier::local ||
           chosen.consistency() == tier::consensus;
}

/// True if the policy names this strategy, and the field was given no function.
[[nodiscard]] constexpr bool has_only(conflict_strategy rule, const policy& chosen,
                                      const field_traits& field) noexcept {
    return chosen.conflicts() == rule && !field.has_strategy;
}

// Each rule is a condition on `chosen` and `field`, and the advice for a policy that violates it. The list is a macro
// because clang prints the advice as an error only if it is a literal in an attribute.
// clang-format off
#define PHOENIX_POLICY_RULES(RULE) \
    RULE(chosen.factor() >= 1 && chosen.factor() <= policy::factor_max, \
         "expected a replication factor from 1 to 9") \
    RULE(chosen.consistency() != tier::local || is_volatile(chosen), \
         "a local field is only in memory: use policy::persistent for a disk") \
    RULE(chosen.consistency() != tier::cache || is_volatile(chosen), \
         "a cached field is only in memory: use policy::persistent for a disk") \
    RULE(chosen.consistency() != tier::persistent || !is_volatile(chosen), \
         "a persistent field needs a disk: use policy::crdt for memory") \
    RULE(chosen.consistency() != tier::cache || !field.is_crdt, \
         "the cache holds plain values: use policy::crdt for a CRDT") \
    RULE(!chosen.ttl() || (chosen.ttl()->count() > 0 && *chosen.ttl() <= std::chrono::years(100)), \
         "expected a TTL from 1 ms to 100 years: leave it out for no TTL") \
    RULE(!chosen.ttl() || can_expire(chosen, field), \
         "a TTL needs a removable CRDT, such as counter, set or map, but no record") \
    RULE(!field.is_crdt || has_only(conflict_strategy::last_writer, chosen, field) || \
             has_only(conflict_strategy::semantic, chosen, field), \
         "a CRDT merges by its own rules: give a conflict strategy only to a plain value") \
    RULE(chosen.consistency() != tier::cache || has_only(conflict_strategy::last_writer, chosen, field), \
         "a cached field has no concurrent writes: leave the conflict strategy out") \
    RULE(chosen.conflicts() != conflict_strategy::custom || field.has_strategy, \
         "a custom strategy needs a function: pass a crdt::conflict::strategy after the policy") \
    RULE(!field.has_strategy || chosen.conflicts() == conflict_strategy::last_writer || \
             chosen.conflicts() == conflict_strategy::custom, \
         "expected one conflict strategy: remove with_conflicts() or the function") \
    RULE(chosen.conflicts() != conflict_strategy::semantic || field.has_semantics, \
         "semantic merging needs a CRDT or a crdt::conflict::value: use field<counter> to count, or policy::crdt")
// clang-format on

/// Returns the advice of the first rule that the policy violates; null if the field can have this policy.
[[nodiscard]] constexpr const char* find_violation(const policy& chosen, const field_traits& field) noexcept {
#define PHOENIX_RULE(holds, advice)                                                                          \
    if (!(holds)) {                                                                                          \
        return advice;                                                                                       \
    }
    PHOENIX_POLICY_RULES(PHOENIX_RULE)
#undef PHOENIX_RULE
    return nullptr;
}

#define PHOENIX_NOT_CONSTANT                                                                                 \
    "this policy is not a constant: declare it constexpr, or wrap it in runtime_policy()"

/// A policy that the compiler has checked for a field of type T. Wrap other policies in runtime_policy().
template <class T, bool HasStrategy>
struct constant_or_runtime_policy {
    static constexpr field_traits field = traits_of<T>(HasStrategy);

#if __has_attribute(diagnose_if)
    // clang. The condition of enable_if holds only if the compiler knows the policy.
#define PHOENIX_RULE(holds, advice) __attribute__((diagnose_if(!(holds), advice, "error")))

    constexpr constant_or_runtime_policy(const policy& chosen)
        __attribute__((enable_if(chosen == chosen, ""))) PHOENIX_POLICY_RULES(PHOENIX_RULE)
        : value(chosen) {}

#undef PHOENIX_RULE

    __attribute__((unavailable(PHOENIX_NOT_CONSTANT))) constant_or_runtime_policy(const policy& chosen);
#else
    consteval constant_or_runtime_policy(const policy& chosen) {
        const char* const advice =
            __builtin_constant_p(chosen.factor()) ? find_violation(chosen, field) : PHOENIX_NOT_CONSTANT;
        if (advice != nullptr) {
            // This never runs. g++ refuses to change a literal at compile time, and quotes the literal in its error.
            *const_cast<char*>(advice) = 0;
        }
        value = chosen;
    }
#endif

    constant_or_runtime_policy(const runtime_policy& later) noexcept : value(later.chosen) {}

    policy value;
};

#undef PHOENIX_NOT_CONSTANT
#undef PHOENIX_POLICY_RULES

} // namespace phoenix::replication::agents::detail
