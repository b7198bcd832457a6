// The time that all clients together get in one turn of the loop.
//
//   time_share::user share(all);                    // one for each connection
//   if (share.is_contended() && share.must_wait(units)) {
//       co_await share.wait();
//   }
//   execute(request);
//   share.spend(units);
//
// Once the share is used up, clients wait in a line for later turns. A few quick requests of each client may pass the
// line, so that a GET does not wait for the long commands of all other clients. Not thread-safe.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/net/semaphore.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/turn_budget.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace resp {

namespace net = phoenix::net;

class time_share {
public:
    static constexpr net::nanoseconds length = std::chrono::milliseconds(1);

    /// Reading the clock costs as much as a short command, so it is read only after this many units of work. A unit is
    /// an argument of a quick command, or 2 KiB of input or output. All other work counts as this many units.
    static constexpr std::size_t timed_units = 64;

    /// The access of one client. The share must outlive it.
    class user {
    public:
        explicit user(time_share& all) noexcept : all_(all), passed_(all.loop_, timed_units) {}

        /// True if the share is used up, or belongs to clients that have waited. Call this before each piece of work.
        [[nodiscard]] bool is_contended() noexcept {
            return all_.is_used_up() || (all_.line_.available() == 0 && admitted_turn_ != all_.turn_);
        }

        /// True if work of this size may not pass the line. Precondition: is_contended().
        [[nodiscard]] bool must_wait(std::size_t units) noexcept { return passed_.spend(units); }

        /// Waits in the line.
        [[nodiscard]] net::task<> wait();

        /// Ends a step of a long command, and waits until its next step may run.
        [[nodiscard]] net::task<> pause();

        /// Counts work that was done.
        void spend(std::size_t units) noexcept {
            all_.untimed_units_ += units;
            if (all_.untimed_units_ >= timed_units) {
                all_.read_clock();
            }
        }

        /// Counts input or output. The size of a reply is not known in advance, so it limits the next requests instead.
        void spend_bytes(std::size_t bytes) noexcept {
            if (const std::size_t units = bytes / bytes_a_unit; units > 0) {
                static_cast<void>(passed_.spend(units));
                spend(units);
            }
        }

    private:
        static constexpr std::size_t bytes_a_unit = 2048;

        time_share& all_;
        /// The work that has passed the line in this turn.
        net::turn_budget passed_;
        /// The turn in which this client last left the line.
        std::uint64_t admitted_turn_ = UINT64_MAX;
    };

    explicit time_share(net::loop& owner) noexcept : loop_(owner) {}

private:
    /// The first call in a turn begins the share. So the loop's other work cannot starve the clients.
    [[nodiscard]] bool is_used_up() noexcept {
        if (loop_.statistics().turns != turn_) {
            begin();
        }
        return is_used_up_;
    }

    void begin() noexcept;
    void read_clock() noexcept;

    net::loop& loop_;
    /// Only the client with the permit wakes up in each turn.
    net::semaphore line_{1};
    std::uint64_t turn_ = UINT64_MAX;
    net::monotonic_time ends_;
    std::size_t untimed_units_ = 0;
    bool is_used_up_ = false;
};

} // namespace resp
