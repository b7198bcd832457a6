// One node's copy of the cluster time, which all nodes share, for example to decide when a key expires.
//
//   cluster_clock clock(loop.now(), wall_us);     // starts with the time of its machine
//   clock.step(now, -1h);                         // takes effect at once
//   clock.slew(now, -20ms);                       // runs slower until it has lost 20 ms
//   clock.at(now);                                // microseconds since 1970
//
// The clock advances with the loop's clock, and so also during a suspension. clock_exchange.hpp decides how it is
// adjusted.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace phoenix::replication {

enum class time_trust : std::uint8_t {
    provisional, ///< the time may be ahead or behind
    may_lag,     ///< the time may be behind, because the machine's steady clock may have stood still
    confirmed,
};

class cluster_clock {
public:
    /// Slewing changes the speed of the clock by one part in this many.
    static constexpr std::int64_t slew_divisor = 20;

    cluster_clock(net::monotonic_time now, std::uint64_t time_us) noexcept : since_(now), time_us_(time_us) {}

    /// Precondition: `now` is not before the last adjustment.
    [[nodiscard]] std::uint64_t at(net::monotonic_time now) const noexcept {
        const std::int64_t elapsed = (now - since_) / std::chrono::microseconds(1);
        const std::int64_t reach = elapsed / slew_divisor;
        return time_us_ +
               static_cast<std::uint64_t>(elapsed + std::clamp<std::int64_t>(slew_.count(), -reach, reach));
    }

    /// Moves the clock at once, but not to a time before 1970. Ends any slewing.
    void step(net::monotonic_time now, std::chrono::microseconds amount) noexcept;

    /// Moves the clock gradually, so that it never runs backwards. Replaces the rest of the previous amount.
    void slew(net::monotonic_time now, std::chrono::microseconds amount) noexcept;

private:
    net::monotonic_time since_;
    /// The time at `since_`.
    std::uint64_t time_us_;
    std::chrono::microseconds slew_{0};
};

} // namespace phoenix::replication
