// The times at which the messages of an open loop are due.
#pragma once

#include <phoenix/net/time.hpp>

#include <tools/bench/runner/plan.hpp>

#include <cstdint>

namespace bench {

namespace net = phoenix::net;

class schedule {
public:
    /// Creates the schedule of connection `number`. The connections take turns, so all messages are evenly spaced.
    schedule(const plan& wanted, std::uint64_t number, net::monotonic_time start) noexcept
        : start_(start), first_s_(static_cast<double>(number) / wanted.rate),
          gap_s_(static_cast<double>(wanted.parallel) / wanted.rate) {}

    [[nodiscard]] net::monotonic_time due(std::uint64_t message) const noexcept {
        constexpr double ns = 1e9;
        return start_ + net::nanoseconds(static_cast<std::int64_t>(
                            (first_s_ + gap_s_ * static_cast<double>(message)) * ns));
    }

private:
    net::monotonic_time start_;
    double first_s_;
    double gap_s_;
};

} // namespace bench
