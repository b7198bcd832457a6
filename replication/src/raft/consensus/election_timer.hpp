// The time at which a member starts an election, unless it hears from a leader first.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <cstdint>

namespace phoenix::replication::raft {

class election_timer {
public:
    /// Acts as if a leader was heard from at `now`. Just before a restart, this member may have promised not to elect
    /// another leader.
    election_timer(net::nanoseconds timeout, std::uint64_t seed, net::monotonic_time now) noexcept
        : promise_(timeout), timeout_(timeout), random_(seed), heard_at_(now) {}

    /// Changes the timeout, also for the current wait.
    void set_timeout(net::nanoseconds timeout) noexcept {
        due_ += timeout - timeout_;
        timeout_ = timeout;
    }

    /// The length of a promise: the initial timeout. It is fixed, since the leader and the next process must know it.
    [[nodiscard]] net::nanoseconds promise() const noexcept { return promise_; }

    void hear_leader(net::monotonic_time now) noexcept { heard_at_ = now; }

    /// True while a leader may rely on this member not to elect another one.
    [[nodiscard]] bool has_promised(net::monotonic_time now) const noexcept {
        return now - heard_at_ < promise_;
    }

    /// The time since a leader was last heard from, or since the start.
    [[nodiscard]] net::nanoseconds silence(net::monotonic_time now) const noexcept { return now - heard_at_; }

    /// Sets due() to a random time 1 to 1.5 timeouts from now. `is_patient` adds a quarter of a timeout.
    void restart(net::monotonic_time now, bool is_patient) noexcept {
        due_ = draw(now, is_patient ? timeout_ + timeout_ / 4 : timeout_, timeout_ / 2);
    }

    /// Brings due() forward to within half a timeout, because an attempt to elect a leader may have failed.
    void hurry(net::monotonic_time now) noexcept {
        due_ = std::min(due_, draw(now, timeout_ / 8, timeout_ / 8 * 3));
    }

    /// Postpones due() to allow for disks that take `write_time` to store a vote.
    void extend(net::nanoseconds write_time) noexcept {
        due_ = net::later(due_, std::min(write_time, 10 * timeout_));
    }

    [[nodiscard]] net::monotonic_time due() const noexcept { return due_; }

private:
    [[nodiscard]] net::monotonic_time draw(net::monotonic_time now, net::nanoseconds least,
                                           net::nanoseconds spread) noexcept {
        return net::later(
            now, least + net::nanoseconds(next_random() % static_cast<std::uint64_t>(spread.count())));
    }

    /// SplitMix64 by S. Vigna.
    [[nodiscard]] std::uint64_t next_random() noexcept {
        random_ += 0x9e3779b97f4a7c15;
        std::uint64_t mixed = random_;
        mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9;
        mixed = (mixed ^ mixed >> 27) * 0x94d049bb133111eb;
        return mixed ^ mixed >> 31;
    }

    net::nanoseconds promise_;
    net::nanoseconds timeout_;
    std::uint64_t random_;
    net::monotonic_time heard_at_;
    net::monotonic_time due_;
};

} // namespace phoenix::replication::raft
