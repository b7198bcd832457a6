// The progress of a state transfer, at its sender or at its receiver.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>

namespace phoenix::replication {

struct transfer_status {
    /// The number of objects sent or received so far, and the total size of their frames.
    std::uint64_t objects = 0;
    std::uint64_t bytes = 0;
    /// The number of objects that the sender had at the start; at the receiver, 0 until this number has arrived. The
    /// transfer has fewer objects if the receiver needs only those that have changed.
    std::uint64_t objects_expected = 0;
    /// The time since the transfer was requested.
    net::nanoseconds elapsed{0};
};

} // namespace phoenix::replication
