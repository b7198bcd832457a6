#include <phoenix/net/sim/detail/machine.hpp>

namespace phoenix::net::sim {

monotonic_time machine::worlds_time(monotonic_time own) const noexcept {
    monotonic_time found = own - uptime_offset;
    // The clock is at most a tenth too fast or too slow, so each step reduces the error of `found` to a tenth
    // or less. A clock that runs fast skips some nanoseconds, so it may never show exactly `own`.
    for (int step = 0; step < 20 && own_time(found) != own; ++step) {
        found += own - own_time(found);
    }
    while (own_time(found) < own) {
        found += nanoseconds(1);
    }
    return found;
}

} // namespace phoenix::net::sim
