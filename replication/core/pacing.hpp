// Limits how often a node with many links sends news to all of them.
//
//   if (has_news && rounds.try_begin(now, links.size())) { ... }      // else again at rounds.next()
//
// If each of N nodes passes an event on to all others, that event costs N * N frames. So a node with many links
// collects news for which no peer is waiting. A node with few links never pauses. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace phoenix::replication {

inline constexpr std::size_t few_links_max = 16;

[[nodiscard]] constexpr bool are_many_links(std::size_t links) noexcept {
    return links > few_links_max;
}

/// Returns the pause between two rounds: 20 ms for each link beyond `few_links_max`, and at most 2 s.
[[nodiscard]] constexpr net::nanoseconds round_pause(std::size_t links) noexcept {
    const std::size_t further = are_many_links(links) ? links - few_links_max : 0;
    return std::chrono::milliseconds(20 * std::min<std::size_t>(further, 100));
}

/// Rounds a time up to a multiple of `step`, so that many timers share one wake-up. A step of 0 changes nothing.
[[nodiscard]] inline net::monotonic_time rounded_up(net::monotonic_time time,
                                                    net::nanoseconds step) noexcept {
    return step.count() > 0 ? net::later(time, (step - time.time_since_epoch() % step) % step) : time;
}

class round_pacer {
public:
    /// Returns false during the pause after the previous round.
    [[nodiscard]] bool try_begin(net::monotonic_time now, std::size_t links) noexcept {
        if (now < next_) {
            return false;
        }
        next_ = net::later(now, round_pause(links));
        return true;
    }

    /// The end of that pause.
    [[nodiscard]] net::monotonic_time next() const noexcept { return next_; }

private:
    net::monotonic_time next_ = net::monotonic_time::min();
};

} // namespace phoenix::replication
