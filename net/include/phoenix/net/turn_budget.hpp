// Limits the work that a coroutine does in one turn of the loop, so that it does not hold up the others.
//
//   turn_budget budget(co_await this_loop(), 256 * 1024);
//   for (;;) {
//       const auto data = co_await peer.read_some();    // does not suspend while data is waiting
//       handle(data);
//       if (budget.spend(data.size())) {
//           co_await next_turn();
//       }
//   }
//
// Use a budget only on the loop's thread.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/sleep.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::net {

/// Resumes after the loop has polled its sockets. In contrast, yield() only runs coroutines that are already ready.
[[nodiscard]] inline sleep_awaiter next_turn() noexcept {
    return sleep_for(nanoseconds(1));
}

class turn_budget {
public:
    /// Allows `limit` units of work, such as bytes, in each turn. `owner` must outlive the budget.
    turn_budget(const loop& owner, std::size_t limit) noexcept : loop_(owner), limit_(limit) {}

    /// Counts work that was done. Returns true if the work of this turn has reached the limit.
    [[nodiscard]] bool spend(std::size_t units) noexcept {
        const std::uint64_t turn = loop_.statistics().turns;
        spent_ = (turn == turn_ ? spent_ : 0) + units;
        turn_ = turn;
        return spent_ >= limit_;
    }

private:
    const loop& loop_;
    std::size_t limit_;
    std::uint64_t turn_ = 0;
    std::size_t spent_ = 0;
};

} // namespace phoenix::net
