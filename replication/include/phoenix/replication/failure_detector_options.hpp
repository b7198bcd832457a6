// Options of the failure detector (failure_detector.hpp).
#pragma once

#include <phoenix/net/time.hpp>

#include <chrono>

namespace phoenix::replication {

struct failure_detector_options {
    /// A node is suspected while its phi is at least this value: 1 to 100.
    double threshold = 8;

    /// A lower limit on the standard deviation of the intervals between heartbeats. Without it, a peer with very
    /// regular heartbeats would be suspected after a delay of a few milliseconds.
    net::nanoseconds deviation_min = std::chrono::milliseconds(150);

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
