// The timers of a loop: a 4-ary heap, ordered by deadline and then by the order of arming.
#pragma once

#include <phoenix/config.hpp>
#include <phoenix/net/time.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <vector>

namespace phoenix::net {

/// A function that a timer_queue calls once after each arm(), at the deadline or later, unless disarm() comes first.
class timer {
public:
    using function = void (*)(timer&) noexcept;

    explicit timer(function fire) noexcept : fire_(fire) {}

    timer(const timer&) = delete;
    timer& operator=(const timer&) = delete;

    ~timer() { PHOENIX_ASSERT(!is_armed(), "a timer was destroyed while it was armed: disarm it first"); }

    [[nodiscard]] bool is_armed() const noexcept { return position_ != unarmed; }

private:
    friend class timer_queue;

    static constexpr std::size_t unarmed = std::numeric_limits<std::size_t>::max();

    std::size_t position_ = unarmed;
    function fire_;
};

class timer_queue {
public:
    [[nodiscard]] bool empty() const noexcept { return heap_.empty(); }

    [[nodiscard]] std::size_t size() const noexcept { return heap_.size(); }

    /// The earliest deadline, or no_deadline if no timer is armed.
    [[nodiscard]] monotonic_time next_deadline() const noexcept {
        return heap_.empty() ? no_deadline : heap_.front().deadline;
    }

    /// Precondition: `item` is not armed.
    void arm(timer& item, monotonic_time deadline);

    /// Does nothing if `item` is not armed.
    void disarm(timer& item) noexcept;

    /// Makes all timers that are armed from now on miss the next call of expire(), which must be for the same time.
    void close_at(monotonic_time now) noexcept { earliest_ = later(now, nanoseconds(1)); }

    /// Fires the timers that are due at `now`, in deadline order. Any timer armed meanwhile waits for the next call.
    void expire(monotonic_time now) noexcept;

private:
    struct entry {
        monotonic_time deadline;
        std::uint64_t sequence;
        timer* item;
    };

    static bool before(const entry& left, const entry& right) noexcept {
        return left.deadline != right.deadline ? left.deadline < right.deadline
                                               : left.sequence < right.sequence;
    }

    void put(std::size_t position, const entry& moved) noexcept;
    void sift_up(std::size_t position, entry moved) noexcept;
    void sift_down(std::size_t position, entry moved) noexcept;
    void remove_at(std::size_t position) noexcept;

    std::vector<entry> heap_;
    std::uint64_t next_sequence_ = 0;
    // Lower bound for new deadlines: arm() raises an earlier deadline to this time. During expire(), `earliest_` is
    // the current time, so that a new timer with a deadline in the past does not overtake timers that are already due.
    monotonic_time earliest_ = monotonic_time::min();
};

} // namespace phoenix::net
