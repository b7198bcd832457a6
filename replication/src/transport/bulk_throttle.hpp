// Limits the bulk bytes that have left a session's lanes, and that the peer has not read yet.
//
//   if (throttle.ready_at(now) <= now) { write(frame); throttle.sent(frame.bytes().size()); }
//   if (throttle.wants_ping()) { write(ping{throttle.ping_sent(now)}); }
//   throttle.pong_received(now, pong.token);
//
// Control frames cannot overtake such bytes, whether they are in the stream, in either kernel, in a proxy or in a
// router. So the throttle keeps them within a window: the bandwidth-delay product, plus the bytes of a short delay. A
// pong confirms all bytes before its ping, and its lateness shows the length of the queue. The window doubles in each
// round trip while there is no queue. Otherwise it follows the measured rate. All times come from the caller.
//
// Sources: D. Wei et al., "FAST TCP", 2006; N. Cardwell et al., "BBR: Congestion-Based Congestion Control", 2016.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

namespace phoenix::replication {

class bulk_throttle {
public:
    /// `delay` is session_options::bulk_delay. With zero, the throttle only matches pongs with pings.
    explicit bulk_throttle(net::nanoseconds delay) noexcept : delay_(delay) {}

    /// Returns the time from which bulk data may be written; net::no_deadline if a pong must arrive first. Call it only
    /// while such data waits.
    [[nodiscard]] net::monotonic_time ready_at(net::monotonic_time now) noexcept;

    /// Counts bulk data that was written.
    void sent(std::size_t bytes) noexcept;

    /// The size above which a frame would hold up control frames for too long.
    [[nodiscard]] std::size_t frame_bytes_max() const noexcept;

    /// The size of the fragments of a larger frame, and the distance between pings. A multiple of 8.
    [[nodiscard]] std::size_t step_bytes() const noexcept;

    [[nodiscard]] bool wants_ping() const noexcept;

    /// Records a ping that precedes all further bulk data, and returns its number.
    [[nodiscard]] std::uint64_t ping_sent(net::monotonic_time now);

    /// Returns the time of the ping with this number; nothing if no such ping is open.
    std::optional<net::monotonic_time> pong_received(net::monotonic_time now, std::uint64_t number) noexcept;

    /// True if the path was full during the last round trip.
    [[nodiscard]] bool is_congested() const noexcept { return previous_.was_full && previous_.had_queue; }

    /// The round trip of the last answered ping, including its time in queues.
    [[nodiscard]] net::nanoseconds latest_round_trip() const noexcept { return latest_; }

private:
    static constexpr std::uint64_t initial_window = 64UL * 1024;

    struct open_ping {
        net::monotonic_time sent;
        /// The value of `sent_`, and the unconfirmed part of it.
        std::uint64_t position;
        std::uint64_t in_flight;
    };

    /// The observations of one round trip.
    struct round {
        /// The pong with this number ends the round.
        std::uint64_t last_ping = 0;
        /// The largest window that a pong has justified.
        std::uint64_t window = 0;
        /// True if data had to wait for the throttle.
        bool was_full = false;
        /// True if all pings were delayed.
        bool had_queue = true;
    };

    [[nodiscard]] bool is_busy() const noexcept { return current_.was_full || previous_.was_full; }

    void adjust_window(std::uint64_t in_flight) noexcept;
    [[nodiscard]] bool is_base_stale(net::monotonic_time now) const noexcept;

    const net::nanoseconds delay_;
    std::uint64_t window_ = initial_window;
    /// Totals of bulk bytes. Invariant: `confirmed_ <= pinged_ <= sent_`.
    std::uint64_t sent_ = 0;
    std::uint64_t pinged_ = 0;
    std::uint64_t confirmed_ = 0;
    /// The numbers of these pings are consecutive, and end with `pings_`.
    std::deque<open_ping> open_;
    std::uint64_t pings_ = 0;

    round current_;
    round previous_;
    net::nanoseconds latest_{0};
    /// The round trip without own bulk data, and the time of the last ping that had none before it.
    net::nanoseconds base_{0};
    net::monotonic_time base_measured_{};
    /// True while bulk data pauses, so that `base_` can be measured.
    bool is_draining_ = false;
    /// The start of the latest run of pongs that arrived together, and the bytes that they confirmed.
    net::monotonic_time burst_began_{};
    std::uint64_t burst_bytes_ = 0;
    /// The time by which the written data would have left at an even pace.
    net::monotonic_time paced_until_{};
    /// True from a wait for the pace until the next call of ready_at().
    bool awaits_pace_ = false;
    /// The time at which the last such wait ended.
    net::monotonic_time resumed_{};
};

} // namespace phoenix::replication
