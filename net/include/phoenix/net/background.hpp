// The time that a loop gives to background work in each turn, so that the requests on the same loop hardly wait for it.
//
//   background_slice slice(here.background());
//   for (const auto& each : many) {
//       check(each);
//       if (slice.spend()) {
//           co_await next_turn();
//       }
//   }
//
// All slices of a loop share 100 us in a turn, in equal parts if several of them have more to do. A job asks after each
// step, so it always takes at least one. The budget grows only while work is left over and the turns are long: in two
// of three turns, it is then as long as the loop's other work in a turn. So background work ends even if requests
// saturate the loop, and at most doubles their latency. Use it only on the loop's thread.
#pragma once

#include <phoenix/net/time.hpp>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::net {

class loop;

/// The account that the slices of a loop share: see loop::background().
class background_budget {
public:
    static constexpr nanoseconds usual = std::chrono::microseconds(100);

    explicit background_budget(loop& owner) noexcept : loop_(owner) {}

private:
    friend class background_slice;
    friend class loop;

    void begin_turn(std::uint64_t turn, monotonic_time now) noexcept;
    /// Returns the time for a slice that begins now.
    [[nodiscard]] nanoseconds grant(monotonic_time now) noexcept;

    loop& loop_;
    std::uint64_t turn_ = UINT64_MAX;
    /// The time at which the first slice of that turn began.
    monotonic_time began_{};
    nanoseconds total_ = usual;
    nanoseconds used_{0};
    /// The numbers of slices that have run out in that turn, and in the one before it.
    std::int64_t stopped_ = 0;
    std::int64_t sharing_ = 0;
    /// The other work in the last three turns. The shortest counts, so that one long turn does not cause another.
    std::array<nanoseconds, 3> other_work_{};
    /// Set by the loop when it has nothing to do, since it may then sleep. Sleep must not count as other work.
    bool was_idle_ = false;
};

/// A job's part of the budget. It begins with the first call of spend() in a turn, so an idle job costs nothing.
class background_slice {
public:
    /// A step is the visit of a small object. It counts as at least this long, since simulated work takes no time.
    static constexpr nanoseconds step_time{50};

    [[nodiscard]] static constexpr std::size_t steps_for_bytes(std::size_t bytes) noexcept {
        return 1 + bytes / 64;
    }

    /// `budget` must outlive the slice. If it is null, the slice counts only steps, and only begin() renews it.
    explicit background_slice(background_budget* budget) noexcept : budget_(budget) {}

    explicit background_slice(background_budget& budget) noexcept : budget_(&budget) {}

    /// Starts the slice's clock now. Without this call, the first step of a turn counts only by its number of steps, so
    /// use it if one step can take long. Also use it after a wait, which would otherwise count as work.
    void begin() noexcept;

    /// Counts steps that were taken. Returns true if the job must pause until the next turn.
    [[nodiscard]] bool spend(std::size_t steps = 1) noexcept {
        steps_ += steps;
        return steps_ >= steps_per_check_ && check();
    }

private:
    [[nodiscard]] bool check() noexcept;

    background_budget* budget_;
    /// The steps since the clock was read at `checked_`.
    std::size_t steps_ = 0;
    std::size_t steps_per_check_ = 0;
    monotonic_time checked_{};
    std::uint64_t turn_ = UINT64_MAX;
    nanoseconds left_ = background_budget::usual;
};

} // namespace phoenix::net
