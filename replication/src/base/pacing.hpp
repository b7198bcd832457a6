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
#include <cstdint>

namespace phoenix::replication {

inline constexpr std::size_t few_links_max = 16;

[[nodiscard]] constexpr bool are_many_links(std::size_t links) noexcept {
    return links > few_links_max;
}

/// The length of a round. A round has an entry for each link and each node, so its size grows with the square of the
/// cluster. So does its length, which keeps the cost for each second constant. A round may be spread over turns.
struct round_pace {
    std::size_t links = 0;
    std::size_t links_per_turn = 8;
    /// A round of n turns takes n^2 times `interval`, and at most `round_max`.
    net::nanoseconds interval = std::chrono::milliseconds(20);
    net::nanoseconds round_max = std::chrono::seconds(2);

    /// True if there are more links than one turn serves.
    [[nodiscard]] constexpr bool takes_turns() const noexcept { return links > links_per_turn; }

    /// The number of turns in a round; at least 1.
    [[nodiscard]] constexpr std::int64_t turns() const noexcept {
        return takes_turns() ? static_cast<std::int64_t>((links - 1) / links_per_turn + 1) : 1;
    }

    /// The time between two turns; zero unless the node takes turns.
    [[nodiscard]] constexpr net::nanoseconds turn() const noexcept {
        return takes_turns() ? std::min(interval, round_max / turns() / turns()) * turns()
                             : net::nanoseconds(0);
    }

    /// The time in which each link gets a turn; zero unless the node takes turns.
    [[nodiscard]] constexpr net::nanoseconds round() const noexcept { return turn() * turns(); }
};

/// Returns the pause between two rounds that serve all links at once.
[[nodiscard]] constexpr net::nanoseconds round_pause(std::size_t links) noexcept {
    return are_many_links(links) ? round_pace{links}.round() : net::nanoseconds(0);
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
