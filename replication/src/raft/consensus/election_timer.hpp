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
        // The random part of a long timeout would otherwise delay the election long after the links have recovered.
        const net::nanoseconds random_part =
            random_part_ > timeout / 2 ? random_part_ % (timeout / 2) : random_part_;
        due_ += timeout - timeout_ + random_part - random_part_;
        timeout_ = timeout;
        random_part_ = random_part;
    }

    [[nodiscard]] net::nanoseconds timeout() const noexcept { return timeout_; }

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
        const net::nanoseconds least = is_patient ? timeout_ + timeout_ / 4 : timeout_;
        due_ = draw(now, least, timeout_ / 2);
        random_part_ = due_ - net::later(now, least);
    }

    /// Brings due() forward to within half a timeout, because an attempt to elect a leader may have failed.
    void hurry(net::monotonic_time now) noexcept {
        if (const net::monotonic_time sooner = draw(now, timeout_ / 8, timeout_ / 8 * 3); sooner < due_) {
            due_ = sooner;
            random_part_ = {};
        }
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
    /// The part of the current wait that restart() has drawn.
    net::nanoseconds random_part_{};
};

} // namespace phoenix::replication::raft
