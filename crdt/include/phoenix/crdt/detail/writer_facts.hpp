// The facts that a node gives to the types which it changes. They belong to its dot_clock, and apply in that clock's
// scope.
#pragma once

#include <phoenix/crdt/dot_vector.hpp>
#include <phoenix/crdt/hybrid_clock.hpp>

#include <cstdint>
#include <functional>

namespace phoenix::crdt::detail {

struct writer_facts {
    /// Returns the facts of the present scope; null if it has none.
    [[nodiscard]] static writer_facts* current() noexcept {
        return dot_clock::current != nullptr ? dot_clock::current->facts : nullptr;
    }

    [[nodiscard]] static bool is_masked_now() noexcept {
        return current() != nullptr && current()->is_masked;
    }

    /// Sets `is_masked` in the facts of the present scope, if it has any.
    static void set_masked(bool is_masked) noexcept {
        if (writer_facts* const facts = current()) {
            facts->is_masked = is_masked;
        }
    }

    /// True if the node has every renewal that a majority had at this time. A writer without peers always has.
    [[nodiscard]] bool is_settled(std::uint64_t time) const { return !settled || time <= settled(); }

    // The next three functions are all set, or all empty. Their times are those of deadlines.

    std::function<std::uint64_t()> now = {};
    std::function<std::uint64_t()> settled = {};
    /// False if the writes since this time cannot have reached a majority.
    std::function<bool(std::uint64_t)> may_have_spread = {};

    /// Throws if a value that is absent here may exist elsewhere, and has yet to be loaded. May be empty.
    std::function<void()> expect_loaded = {};

    /// True during a change of a state whose former content is hidden by a restart (expiring.hpp).
    bool is_masked = false;
};

/// Must precede an edit that begins with a default value, since there is no other.
inline void expect_no_unloaded_value(const writer_facts* facts = writer_facts::current()) {
    if (facts != nullptr && facts->expect_loaded) {
        facts->expect_loaded();
    }
}

/// Returns the timestamp for the result of an edit. After a restart, the edit may build on a default in place of a
/// hidden value. If a renewal brings that value back, it must win, so the result is dated decades earlier.
[[nodiscard]] inline timestamp time_of_edit(const timestamp& time) noexcept {
    return writer_facts::is_masked_now() ? timestamp{time.wall_us / 2, time.logical} : time;
}

} // namespace phoenix::crdt::detail
