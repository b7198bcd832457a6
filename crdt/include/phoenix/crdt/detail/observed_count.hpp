// The result of a counter's observe() (diff.hpp). A diff is made during a join, so it cannot throw like value().
#pragma once

#include <optional>

namespace phoenix::crdt::detail {

/// Throws errc::counter_overflow.
[[noreturn]] void throw_count_overflow();

template <class Count>
struct observed_count {
    /// Empty if the count does not fit.
    std::optional<Count> exact;

    /// Throws errc::counter_overflow if the count does not fit.
    [[nodiscard]] Count value() const {
        if (!exact) {
            throw_count_overflow();
        }
        return *exact;
    }

    /// Lets the observe() of a user's type return that of its counter as a number.
    operator Count() const { return value(); } // NOLINT(google-explicit-constructor)

    friend bool operator==(const observed_count&, const observed_count&) = default;
};

} // namespace phoenix::crdt::detail
