// Counters of all sessions with one node since this process started. They never decrease, even if that node restarts.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>

namespace phoenix::replication {

struct link_totals {
    std::uint64_t sessions = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    /// For the frames that this node has compressed: their size before and after, and the time spent compressing.
    std::uint64_t raw_bytes = 0;
    std::uint64_t packed_bytes = 0;
    net::nanoseconds compression_time{0};
};

} // namespace phoenix::replication
