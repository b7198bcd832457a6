// Counters of all sessions with one node since this process started. They never decrease, even if that node restarts.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>

namespace phoenix::replication {

struct link_totals {
    std::uint64_t sessions = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    /// The size of the frames that this node has compressed, before and after, and the time spent on that.
    std::uint64_t raw_bytes = 0;
    std::uint64_t packed_bytes = 0;
    net::nanoseconds packing_time{0};
};

} // namespace phoenix::replication
