// The clocks of a loop: monotonic time for deadlines, and wall time for logs and hybrid logical clocks.
//
//   loop& l = co_await this_loop();
//   const monotonic_time deadline = l.now() + 50ms;
//
// The current time comes only from a loop, since a simulated node has simulated time. A monotonic_time has no
// meaning on another machine or after a reboot.
//
// Unlike std::chrono::steady_clock, monotonic time goes on while the machine is suspended (CLOCK_BOOTTIME). A timer
// that became due in the meantime fires at the loop's next turn: at the latest, once the loop has finished the wait
// that it began before the suspension.
#pragma once

#include <phoenix/config.hpp>

#include <chrono>
#include <concepts>
#include <utility>

namespace phoenix::net {

using std::chrono::nanoseconds;

/// The clock type of monotonic_time. Its epoch is unspecified.
struct monotonic_clock {
    using duration = nanoseconds;
    using rep = duration::rep;
    using period = duration::period;
    using time_point = std::chrono::time_point<monotonic_clock, duration>;
    static constexpr bool is_steady = true;
};

using monotonic_time = monotonic_clock::time_point;

/// Nanoseconds since the Unix epoch. May jump in both directions.
using wall_time = std::chrono::sys_time<nanoseconds>;

inline constexpr monotonic_time no_deadline = monotonic_time::max();

/// Converts `duration` to nanoseconds. If the result would overflow, returns the nearest representable value.
template <class Rep, class Period>
    requires std::convertible_to<std::chrono::duration<Rep, Period>, nanoseconds>
[[nodiscard]] constexpr nanoseconds saturated(std::chrono::duration<Rep, Period> duration) noexcept {
    using wide = std::chrono::duration<nanoseconds::rep, Period>;
    if (std::cmp_greater(duration.count(), std::chrono::duration_cast<wide>(nanoseconds::max()).count())) {
        return nanoseconds::max();
    }
    if (std::cmp_less(duration.count(), std::chrono::duration_cast<wide>(nanoseconds::min()).count())) {
        return nanoseconds::min();
    }
    return duration;
}

/// Returns `now + duration`, or no_deadline if that is out of range. Precondition: `now` is not negative.
[[nodiscard]] constexpr monotonic_time later(monotonic_time now, nanoseconds duration) noexcept {
    return duration > no_deadline - now ? no_deadline : now + duration;
}

} // namespace phoenix::net
