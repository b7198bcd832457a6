// A cluster clock that only the test advances.
#pragma once

#include <resp/keyspace/expiry_clock.hpp>

namespace resp {

struct stopped_clock final : expiry_clock {
    [[nodiscard]] unix_milliseconds now() const override { return time; }

    [[nodiscard]] unix_milliseconds stable_time() const override { return settled; }

    [[nodiscard]] unix_milliseconds wall_time() const override { return time + ahead; }

    unix_milliseconds time = 1'700'000'000'000;
    unix_milliseconds settled = 0;
    /// The time by which the machine's clock is ahead of the cluster clock.
    unix_milliseconds ahead = 0;
};

} // namespace resp
