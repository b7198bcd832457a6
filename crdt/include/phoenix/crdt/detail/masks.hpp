// A mask is the delta of a remove_all() that is carried out later, or never (expiring.hpp).
#pragma once

#include <phoenix/crdt/gc.hpp>

#include <concepts>

namespace phoenix::crdt::detail {

/// Carries out the removal, and returns its delta. A type whose removals create dots has a member of this name, which
/// replaces these dots: by now, the watermark of another replica may include them.
template <removable T>
[[nodiscard]] T remove_masked(T& state, [[maybe_unused]] const replica_id& here, const T& mask) {
    if constexpr (requires {
                      { state.remove_masked(here, mask) } -> std::same_as<T>;
                  }) {
        return state.remove_masked(here, mask);
    } else {
        state.join(mask);
        return mask;
    }
}

} // namespace phoenix::crdt::detail
