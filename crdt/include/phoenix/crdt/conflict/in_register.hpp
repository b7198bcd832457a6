// Resolves conflicts between the siblings (the values of concurrent writes) in a `causal_register`.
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
// versioned.hpp. `last_writer`, `first_writer`, `configuration` and `legal_transition` always work.
#pragma once

#include <phoenix/crdt/conflict/resolution.hpp>
#include <phoenix/crdt/detail/causal_context.hpp>
#include <phoenix/crdt/register.hpp>

#include <algorithm>
#include <utility>
#include <vector>

namespace phoenix::crdt::conflict {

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
    return std::ranges::any_of(stored.siblings(), [&](const auto& each) { return !(each.value == *shown); });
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

} // namespace phoenix::crdt::conflict
