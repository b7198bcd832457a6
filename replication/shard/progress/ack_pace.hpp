// How often a node reports to peers that do not wait for its acks.
//
// A round of reports has an entry for each link and each origin, so its size grows with the square of the cluster. So
// does its duration, which keeps the cost for each second constant. A node with few links reports to all of them after
// ack_options::interval. A node with more takes them in turns. With default options, a round lasts 0.2 s with 25 nodes,
// and 3.4 s with 100.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/shard/progress/progress_options.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

class ack_pace {
public:
    ack_pace(const ack_options& options, std::size_t links) noexcept : options_(options), links_(links) {}

    /// True if there are more links than one turn serves.
    [[nodiscard]] bool takes_turns() const noexcept { return links_ > options_.links_per_turn; }

    /// The number of turns in a round; at least 1.
    [[nodiscard]] std::int64_t turns() const noexcept {
        return takes_turns() ? static_cast<std::int64_t>((links_ - 1) / options_.links_per_turn + 1) : 1;
    }

    /// The time between two turns; zero unless the node takes turns.
    [[nodiscard]] net::nanoseconds turn() const noexcept {
        return takes_turns()
                   ? std::min(options_.interval, options_.repeat_interval / turns() / turns()) * turns()
                   : net::nanoseconds(0);
    }

    /// The time in which each link gets a turn, up to ack_options::repeat_interval; zero unless the node takes turns.
    /// Other work that involves all links is done at most once in this time.
    [[nodiscard]] net::nanoseconds round() const noexcept { return turn() * turns(); }

private:
    const ack_options& options_;
    std::size_t links_;
};

} // namespace phoenix::replication
