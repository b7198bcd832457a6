// The view that the steps of a repair have of their link. repair_link.hpp implements it for nodes.
#pragma once

#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <optional>

namespace phoenix::replication {

class repair_host {
public:
    virtual ~repair_host() = default;

    /// Lets other tasks run for `time`, and at least until the next turn of the event loop. The index is up to date
    /// afterwards. Any object may have changed or moved meanwhile, so look objects up again by their key hashes.
    [[nodiscard]] virtual net::task<> pause(net::nanoseconds time = {}) = 0;

    /// Returns the highest change number (object_store::changes) up to which the peer has all of this node's changes.
    [[nodiscard]] virtual std::uint64_t last_settled() const noexcept = 0;

    /// Returns a number that changes with this node's watermark; nothing if the peer may lack that watermark. Its copies
    /// could then have data whose removal this node has forgotten.
    [[nodiscard]] virtual std::optional<std::uint64_t> shared_watermark() const noexcept = 0;
};

} // namespace phoenix::replication
