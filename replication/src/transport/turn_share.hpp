// The time for which a session may handle a backlog of received frames in one turn of the loop.
//
//   if (share.spend(frame_bytes)) {
//       co_await net::next_turn();
//       share.resume();
//   }
//
// The share is a millisecond, or 3/4 of the CPU time of the loop's other work in a turn, if that is longer. With a fixed
// share, a node that is busy with its own clients would fall further and further behind. With an equal one, the work
// that the frames cause later would keep raising it. So would the backlogs of other sessions, which do not count.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

class turn_share {
public:
    /// `spent_by_all` is a total that all sessions of a node add to. It and `owner` must outlive the share.
    turn_share(net::loop& owner, net::nanoseconds& spent_by_all) noexcept
        : loop_(owner), spent_by_all_(spent_by_all), untimed_(owner, untimed_bytes) {}

    /// Counts a frame that was handled, by its uncompressed size. Returns true if the share is used up.
    [[nodiscard]] bool spend(std::size_t bytes) noexcept {
        if (!untimed_.spend(bytes)) [[likely]] {
            return false;
        }
        if (loop_.statistics().turns != turn_) {
            other_work_ = loop_.statistics().turns == turn_ + 1 ? other_work_ : decltype(other_work_)();
            begin_turn();
        }
        const net::nanoseconds spent = other_work_time() - mark_;
        spent_by_all_ += spent;
        left_ -= spent;
        if (left_.count() > 0) {
            return false;
        }
        paused_at_ = other_cpu_time();
        return true;
    }

    /// Must be called after the pause that spend() has asked for.
    void resume() noexcept {
        other_work_ = {other_work_[1], other_work_[2], other_cpu_time() - paused_at_};
        begin_turn();
    }

private:
    /// The clock is read only after this many bytes in one turn.
    static constexpr std::size_t untimed_bytes = 8UL * 1024;
    static constexpr net::nanoseconds share_min = std::chrono::milliseconds(1);

    /// A clock that leaves out the time that sessions have spent.
    [[nodiscard]] net::monotonic_time other_work_time() noexcept {
        return loop_.backend().now() - spent_by_all_;
    }

    /// The same without the time in which the thread was preempted. Slower to read.
    [[nodiscard]] net::nanoseconds other_cpu_time() noexcept {
        return loop_.backend().thread_time() - spent_by_all_;
    }

    void begin_turn() noexcept {
        turn_ = loop_.statistics().turns;
        mark_ = other_work_time();
        left_ = std::max(share_min, std::ranges::min(other_work_) * 3 / 4);
    }

    net::loop& loop_;
    net::nanoseconds& spent_by_all_;
    net::turn_budget untimed_;
    std::uint64_t turn_ = UINT64_MAX;
    /// The value of other_work_time() at the beginning of the share.
    net::monotonic_time mark_{};
    net::nanoseconds left_{0};
    /// The value of other_cpu_time() when the share was used up.
    net::nanoseconds paused_at_{0};
    /// The other work during the last three pauses. The shortest counts, so that one long turn does not cause another.
    std::array<net::nanoseconds, 3> other_work_{};
};

} // namespace phoenix::replication
