// The link from one simulated machine to another. All their connections share it. A link is open, cut or clogged.
//
// If a link is cut, data is lost, and the sender's kernel keeps retransmitting it (one_way.hpp). A clogged link only
// delays data. Requests for new connections are lost in both cases, and repeated after plan::connect_retry.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>
#include <memory>
#include <vector>

namespace phoenix::net::sim {

class one_way;

struct link {
    /// Numbers of active faults that cut or clog the link. The link is open if both numbers are 0.
    std::uint32_t cuts = 0;
    std::uint32_t clogs = 0;
    /// Number of times that waiting connections were told to try again. They are told when a fault of the link ends,
    /// and when the receiver's process starts.
    std::uint64_t openings = 0;
    /// Time at which the first of the waiting connections began to wait.
    monotonic_time stands_since{};
    /// True if the waiting data must be retransmitted, because the link was cut or the receiver lost power; false if a
    /// clog only delays it.
    bool loses = false;
    /// Time at which all data sent so far has left the sender, if the plan limits the bandwidth.
    monotonic_time free_at{};
    /// Waiting connections, in the order in which they began to wait. They wait for the link to open, or for the
    /// receiver's machine to start. Includes connections that the sender has already closed.
    std::vector<std::shared_ptr<one_way>> waiting;

    [[nodiscard]] bool is_open() const noexcept { return cuts == 0 && clogs == 0; }
};

} // namespace phoenix::net::sim
