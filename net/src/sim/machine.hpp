// A simulated machine: the state that outlives its processes.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::net::sim {

class sim_driver;

/// Active faults of one kind that affect a process. Their effect lasts until all of them have ended.
class spells {
public:
    /// Adds a fault, and returns its number for end().
    std::uint64_t begin() {
        under_way_.push_back(++begun_);
        return begun_;
    }

    /// Ends a fault, unless it has already ended. Returns true if it was the last active one.
    bool end(std::uint64_t number) noexcept {
        return std::erase(under_way_, number) > 0 && under_way_.empty();
    }

    /// Ends all faults. Returns false if none was active.
    bool end_all() noexcept {
        const bool was_any = is_any();
        under_way_.clear();
        return was_any;
    }

    [[nodiscard]] bool is_any() const noexcept { return !under_way_.empty(); }

private:
    std::uint64_t begun_ = 0;
    std::vector<std::uint64_t> under_way_;
};

struct machine {
    /// The driver of the running process; null if none runs.
    sim_driver* process = nullptr;
    /// False if the machine is off and answers nothing. Otherwise its kernel answers, even if no process runs.
    bool has_power = true;
    std::vector<monotonic_time> power_losses;
    /// During a pause, the process is suspended, but its kernel continues.
    spells pauses;
    /// The world's time at which the last node::block_for() ends. The process sees no earlier time.
    monotonic_time blocked_until;
    /// An event arrived for the suspended process.
    bool was_touched = false;
    /// During a fault of this kind, the process reads late, and only a few bytes at a time.
    spells slow_reader;
    /// Offset of this machine's wall clock from the world's.
    nanoseconds clock_offset{0};
    /// Offset of this machine's monotonic clock from the world's. The clock restarts when the machine boots.
    nanoseconds uptime_offset{0};
    /// Error in the speed of the monotonic clock, in millionths; positive if it runs fast.
    std::int32_t clock_drift = 0;

    /// The time that the monotonic clock shows while it stands still. Set only during a pause.
    std::optional<monotonic_time> stopped_clock;

    /// Returns the time that a process reads from the monotonic clock.
    [[nodiscard]] monotonic_time read_clock(monotonic_time worlds) const noexcept {
        return stopped_clock ? *stopped_clock : own_time(std::max(worlds, blocked_until));
    }

    void stop_clock(monotonic_time worlds) noexcept { stopped_clock = read_clock(worlds); }

    /// Lets a stopped clock go on from the time that it shows.
    void continue_clock(monotonic_time worlds) noexcept {
        if (stopped_clock) {
            uptime_offset += *stopped_clock - own_time(std::max(worlds, blocked_until));
            stopped_clock.reset();
        }
    }

    [[nodiscard]] monotonic_time own_time(monotonic_time worlds) const noexcept {
        constexpr std::int64_t all = 1'000'000;
        const std::int64_t time = worlds.time_since_epoch().count();
        const nanoseconds drift(time / all * clock_drift + time % all * clock_drift / all);
        return worlds + drift + uptime_offset;
    }

    /// Converts a time of this machine's monotonic clock to the world's time. The result may be slightly too late, but
    /// never too early.
    [[nodiscard]] monotonic_time worlds_time(monotonic_time own) const noexcept {
        monotonic_time found = own - uptime_offset;
        // The clock is at most a tenth too fast or too slow, so each step reduces the error of `found` to a tenth
        // or less. A clock that runs fast skips some nanoseconds, so it may never show exactly `own`.
        for (int step = 0; step < 20 && own_time(found) != own; ++step) {
            found += own - own_time(found);
        }
        while (own_time(found) < own) {
            found += nanoseconds(1);
        }
        return found;
    }

    std::uint32_t starts = 0;
};

} // namespace phoenix::net::sim
