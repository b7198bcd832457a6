// The times at which the messages of one worker are due.
//
//   schedule times(wanted, worker, now);
//   co_await net::sleep_until(times.due());
//   times.advance();
//
// The times depend only on the plan, the worker's number and the start. So a receiver with a schedule of its own knows
// when each message was due, even if the message never arrives.
#pragma once

#include <phoenix/net/time.hpp>

#include <bench/runner/plan.hpp>
#include <bench/workloads/random_values.hpp>

#include <chrono>
#include <cmath>
#include <cstdint>

namespace phoenix::bench {

class schedule {
public:
    /// `wanted` must outlive the schedule. With even arrivals, the workers take turns.
    schedule(const plan& wanted, std::uint64_t worker, net::monotonic_time start) noexcept
        : wanted_(&wanted), random_(worker), start_(start) {
        if (wanted.is_open_loop()) {
            offset_s_ = wanted.has_even_arrivals ? static_cast<double>(worker) / wanted.rate : next_gap_s();
        }
    }

    /// Returns the number of the current message, from 0.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }

    [[nodiscard]] net::monotonic_time start() const noexcept { return start_; }

    /// Returns the time at which the current message is due.
    [[nodiscard]] net::monotonic_time due() const noexcept {
        return start_ + std::chrono::round<net::nanoseconds>(std::chrono::duration<double>(offset_s_));
    }

    /// In an open loop, moves the whole schedule. In a closed loop, makes a batch of plan::pipeline messages due.
    void start_at(net::monotonic_time start) noexcept { start_ = start; }

    /// Returns true if a closed loop has finished its batch. No message is due until the next call of start_at().
    [[nodiscard]] bool is_idle() const noexcept { return start_ == net::monotonic_time::max(); }

    /// Goes on to the next message.
    void advance() noexcept {
        ++number_;
        if (wanted_->is_open_loop()) {
            offset_s_ += next_gap_s();
        } else if (number_ % wanted_->pipeline == 0) {
            start_ = net::monotonic_time::max();
        }
    }

private:
    /// Random gaps are exponentially distributed, so the messages of all workers together form a Poisson process.
    [[nodiscard]] double next_gap_s() noexcept {
        const double mean_s = static_cast<double>(wanted_->parallel) / wanted_->rate;
        return wanted_->has_even_arrivals ? mean_s : -mean_s * std::log(1 - random_.next_fraction());
    }

    const plan* wanted_;
    random_values random_;
    net::monotonic_time start_;
    /// The time from the start until the current message is due; 0 in a closed loop.
    double offset_s_ = 0;
    std::uint64_t number_ = 0;
};

} // namespace phoenix::bench
