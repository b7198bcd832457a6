// The round-trip time of a link, for timeouts: the median of the last three samples.
//
// A smoothed mean, as in RFC 6298, would not do. There is only one sample a second, so a single pause of the peer would
// lengthen all timeouts for many seconds. The median ignores one outlier, and follows a lasting change in two samples.
#pragma once

#include <phoenix/net/time.hpp>

#include <algorithm>
#include <array>

namespace phoenix::replication {

class round_trip_estimator {
public:
    /// Adds a sample, unless it overlaps the previous one: all pings that one outage has delayed count once.
    void add(net::monotonic_time sent, net::monotonic_time answered) noexcept {
        if (sent < answered_) {
            return;
        }
        const net::nanoseconds sample = answered - sent;
        // The first sample also takes the oldest place. So it counts at once, but a lower second sample overrules it.
        const bool is_first = answered_ == net::monotonic_time::min();
        samples_ = {is_first ? sample : samples_[1], samples_[2], sample};
        answered_ = answered;
    }

    /// Returns zero before the first sample.
    [[nodiscard]] net::nanoseconds estimate() const noexcept {
        const auto [low, high] = std::minmax(samples_[0], samples_[1]);
        return std::clamp(samples_[2], low, high);
    }

private:
    /// Oldest first.
    std::array<net::nanoseconds, 3> samples_{};
    net::monotonic_time answered_ = net::monotonic_time::min();
};

} // namespace phoenix::replication
