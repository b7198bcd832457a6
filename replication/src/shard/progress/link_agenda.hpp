// The links that have work to do, now or at a given time. A tick visits only these links.
//
//   agenda.wake(link);                              // a frame has arrived
//   agenda.wake_due(now);
//   for (peer_link* const each : agenda.take()) { ...; agenda.set_timer(*each, next); }
//
// A link must be removed before it is destroyed. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>

#include "shard/progress/peer_link.hpp"

#include <map>
#include <span>
#include <utility>
#include <vector>

namespace phoenix::replication {

class link_agenda {
public:
    /// Adds a link without work. Only this function allocates memory.
    void add(peer_link& link);
    void remove(const peer_link& link) noexcept;

    void wake(peer_link& link) noexcept {
        if (!std::exchange(link.is_awake, true)) {
            awake_.push_back(&link);
        }
    }

    /// Replaces the time at which wake_due() wakes the link.
    void set_timer(peer_link& link, net::monotonic_time due) noexcept;
    void wake_due(net::monotonic_time now) noexcept;

    [[nodiscard]] std::span<peer_link* const> awake() const noexcept { return awake_; }

    /// Returns the links that are awake, and puts them to sleep. The result is valid until the next take() or add().
    [[nodiscard]] std::span<peer_link* const> take() noexcept;

    /// The earliest time at which a link has work.
    [[nodiscard]] net::monotonic_time next() const noexcept {
        if (!awake_.empty()) {
            return {};
        }
        return timers_.empty() ? net::no_deadline : timers_.begin()->first.first;
    }

private:
    /// One entry for each link, under its peer_link::timer.
    std::map<std::pair<net::monotonic_time, link_id>, peer_link*> timers_;
    /// Both have room for all links.
    std::vector<peer_link*> awake_;
    std::vector<peer_link*> taken_;
};

} // namespace phoenix::replication
