// The cluster clock: the time that all nodes share, for example to decide when a key expires.
//
//   cluster_clock clock(loop.now(), wall_us);     // starts with the time of its machine
//   clock.take_over(ahead);                       // a starting node adopts the time of a running peer
//   clock.agree({a_is_ahead, b_is_ahead});        // if all peers are starting, too: the median of all clocks
//   clock.at(now);                                // microseconds since 1970
//
// The clock starts at the machine's wall time, and advances with the machine's steady clock. A change to a wall clock
// thus has no effect on a running cluster. A node can fall behind, because its machine was suspended or its steady
// clock is slow. It then moves its clock forward to match the peers (L. Lamport, Time, Clocks, and the Ordering of
// Events, 1978). If a peer is ahead by more than `jump_min`, the node follows only if its own machine was suspended.
// The node detects a suspension by comparing its own two clocks: the wall clock must have run ahead of the steady clock
// by about the peer's lead. Without this rule, a single peer with a wrong time could make every key expire. If a node
// started alone and its wall clock was corrected since, the node adopts the correction when it meets its first peer.
// Each parameter `ahead` is a difference between two clocks, positive if the peer is ahead.
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

/// Returns the median; for an even number of values, the lower of the two in the middle. Precondition: not empty.
[[nodiscard]] std::chrono::microseconds median_ahead(std::vector<std::chrono::microseconds> ahead);

class cluster_clock {
public:
    cluster_clock(net::monotonic_time now, std::uint64_t wall_us) noexcept
        : since_(now), wall_us_(wall_us), began_us_(wall_us) {}

    [[nodiscard]] std::uint64_t at(net::monotonic_time now) const noexcept {
        return began_us_ + static_cast<std::uint64_t>(
                               std::chrono::duration_cast<std::chrono::microseconds>(now - since_).count());
    }

    /// True after take_over() or agree(): this is the cluster's time, not only this machine's.
    [[nodiscard]] bool is_agreed() const noexcept { return is_agreed_; }

    /// Adopts the cluster time of a peer.
    void take_over(std::chrono::microseconds ahead) noexcept;

    /// Adopts the median of this clock and the clocks of other starting nodes. With just two clocks, the earlier wins.
    void agree(std::vector<std::chrono::microseconds> ahead);

    /// Follows a peer that is ahead, as described above. `wall_us` is the machine's wall clock at `now`.
    void follow(std::chrono::microseconds ahead, net::monotonic_time now, std::uint64_t wall_us) noexcept;

    /// Returns the time at which this clock was created, according to the wall clock's current setting. The result
    /// differs from `wall_us_` if the wall clock was changed or the machine was suspended in the meantime.
    [[nodiscard]] std::uint64_t began_by(net::monotonic_time now, std::uint64_t wall_us) const noexcept {
        return wall_us - static_cast<std::uint64_t>(
                             std::chrono::duration_cast<std::chrono::microseconds>(now - since_).count());
    }

    /// True if the wall clock has gained more than `jump_min` on the steady clock since this clock was created.
    [[nodiscard]] bool was_behind(net::monotonic_time now, std::uint64_t wall_us) const noexcept {
        return began_by(now, wall_us) > wall_us_ + static_cast<std::uint64_t>(jump_min.count());
    }

    /// True if the wall clock has gained or lost more than `jump_min` since this clock was created.
    [[nodiscard]] bool was_wrong(net::monotonic_time now, std::uint64_t wall_us) const noexcept {
        return was_behind(now, wall_us) ||
               began_by(now, wall_us) + static_cast<std::uint64_t>(jump_min.count()) < wall_us_;
    }

    /// Adopts the machine's current wall time. Only for a node that has not met another node yet.
    void correct(net::monotonic_time now, std::uint64_t wall_us) noexcept {
        began_us_ = began_by(now, wall_us);
    }

    /// A peer that is ahead by at most this much is always followed.
    static constexpr std::chrono::microseconds jump_min = std::chrono::seconds(30);

private:
    net::monotonic_time since_;
    /// The machine's wall clock at `since_`.
    std::uint64_t wall_us_;
    std::uint64_t began_us_;
    bool is_agreed_ = false;
};

} // namespace phoenix::replication
