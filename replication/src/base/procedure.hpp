// Runs a coroutine in the background of a shard, between its ticks.
//
//   net::task<> sweeper::run() {
//       for (;;) {
//           co_await procedure_.until(may_sweep);
//           while (sweep_one()) {                   // may_sweep() is true in each call
//               if (procedure_.spend()) {
//                   co_await procedure_.yield(may_sweep);
//               }
//           }
//       }
//   }
//   children.spawn(sweeping.run([&] { return sweeper.run(); }));
//
// Anything can happen while the coroutine is suspended: a transfer begins, the members change, or an index gets another
// object. So each wait names the condition that the following code needs. The condition holds when the wait returns,
// and until the next suspension. Not thread-safe.
#pragma once

#include <phoenix/net/background.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/scope.hpp>

#include "base/change_signal.hpp"

#include <chrono>
#include <cstddef>
#include <exception>
#include <functional>
#include <optional>

namespace phoenix::replication {

class procedure {
public:
    using condition = change_signal::condition;

    struct host {
        net::loop& loop;
        /// Notified at the end of each tick.
        change_signal& ticked;
        /// While this is false, the coroutine does not start, and none of the waits below returns.
        condition may_run;
        std::function<void()> request_tick;
        /// A tick follows each call.
        std::function<void(std::exception_ptr)> report_failure;
    };

    /// `owner` must outlive the procedure.
    explicit procedure(const host& owner) noexcept : host_(owner), slice_(owner.loop.background()) {}

    /// Runs `body`, and runs it anew after each restart(). If it throws, reports that, and runs it anew after a second.
    /// Ends only by cancellation.
    [[nodiscard]] net::task<> run(std::function<net::task<>()> body);

    /// Cancels the present run. Its wait throws errc::canceled, even if the condition has already been met.
    void restart() noexcept;

    // --- For the body.

    /// Waits until a condition holds at the end of a tick, or until `deadline`. Does not suspend if it holds now.
    [[nodiscard]] net::task<> until(condition holds, net::monotonic_time deadline = net::no_deadline);
    /// Waits for the end of the next tick, or until `deadline`.
    [[nodiscard]] net::task<> next_tick(net::monotonic_time deadline);

    [[nodiscard]] net::task<> sleep_until(net::monotonic_time time);

    /// Counts steps of background work (net::background_slice). Returns true if the body must yield(). Also requests a
    /// tick, since writes that readers cannot see request none by themselves.
    [[nodiscard]] bool spend(std::size_t steps = 1);

    /// Lets the loop serve its sockets, and then waits until the condition holds, if there is one.
    [[nodiscard]] net::task<> yield(condition holds = nullptr);

    void request_tick() const { host_.request_tick(); }

    [[nodiscard]] net::monotonic_time now() const noexcept { return host_.loop.now(); }

    /// The time for which the body has worked since its last wait.
    [[nodiscard]] net::nanoseconds worked() const noexcept { return host_.loop.backend().now() - resumed_; }

private:
    [[nodiscard]] net::task<> until_runnable();
    [[nodiscard]] net::task<> run_once(const std::function<net::task<>()>& body);

    const host& host_;
    /// Its only child is the present run.
    std::optional<net::scope> current_;
    net::event is_run_due_;
    net::background_slice slice_;
    net::monotonic_time resumed_{};
};

} // namespace phoenix::replication
