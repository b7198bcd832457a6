// Retires this node's oldest incarnations: replaces their entries in the version vector by one summary
// (base/batch_vector.hpp). Acks then take the summary to the other nodes (shard/rejoin/retired_origins.hpp).
//
// A node with other entries would refuse the summary. So the pruner first waits for a barrier
// (shard/progress/barriers.hpp). If its entries have not changed meanwhile, all members have the same ones, also on their
// disks. Like folding, retirement waits for former members that may return. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>

#include "base/batch_vector.hpp"
#include "shard/gc/gc_context.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>

namespace phoenix::replication {

class incarnation_pruner {
public:
    explicit incarnation_pruner(gc_context& context) noexcept : context_(context) {}

    /// Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// Starts over. Must be called when the members have changed, or the node has a new incarnation.
    void reset() noexcept {
        summary_.reset();
        origins_seen_ = 0;
    }

private:
    /// Returns the summary that is due, if any.
    [[nodiscard]] std::optional<batch_vector::entry> find_summary() const;

    gc_context& context_;
    /// The summary that waits for the barrier `request_`.
    std::optional<batch_vector::entry> summary_;
    std::uint64_t request_ = 0;
    /// The value of member_list::arrivals() at the request.
    std::uint64_t arrivals_ = 0;
    /// The size of the version vector at the last search for a summary.
    std::size_t origins_seen_ = 0;
};

} // namespace phoenix::replication
