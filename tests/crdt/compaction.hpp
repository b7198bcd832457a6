// Compacts a state, and returns the effect as a delta that other replicas can join.
#pragma once

#include <phoenix/crdt/detail/causal_context.hpp>

namespace phoenix::crdt::testing {

template <class State>
State compact(State& state, const causal_context& stable) {
    const auto before = state.digest();
    state.compact(stable);
    return state.delta_since(before);
}

} // namespace phoenix::crdt::testing
