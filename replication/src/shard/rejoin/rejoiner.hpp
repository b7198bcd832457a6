// The rare cases of replication, which arise when a node returns after an absence, or loses a peer at a bad moment.
//
//   wake_at(rejoin.serve(now));                     // in each tick, before the batch is closed
//
// The write path relies on every change travelling in a batch. This class repairs the cases in which that fails. While
// none occurs, it has nothing to do. The removals that a returning node has missed are in shard/delta/watermarks.hpp.
//
// **Changes have arrived without their batch**, in a state transfer or in a batch that was joined only in part. If the
// only node with that batch dies, no other node would get these *uncovered* changes. So after a while, this node sends
// them in a batch of its own (uncovered_objects.hpp).
//
// **Peers have replaced old incarnations in their vectors by a summary.** A returning node may have other batches of
// these incarnations, which would count as delivered, and so be lost. It therefore verifies each summary, and ends the
// link if it cannot (retired_origins.hpp).
//
// Not thread-safe.
#pragma once

#include "shard/delta/batch_builder.hpp"
#include "shard/rejoin/retired_origins.hpp"
#include "shard/rejoin/uncovered_objects.hpp"

#include <cstddef>
#include <vector>

namespace phoenix::replication {

/// The owner of the links.
class rejoin_host {
public:
    virtual ~rejoin_host() = default;

    [[nodiscard]] virtual bool is_receiving_transfer() const noexcept = 0;
    /// True if a linked peer lacks some of these batches. Peers that need a state transfer do not count.
    [[nodiscard]] virtual bool is_under_way(const batch_vector& batches) const = 0;
    virtual void request_acks() noexcept = 0;
};

class rejoiner final : private rare_cases {
public:
    /// All arguments must outlive this object.
    rejoiner(delta_context& context, batch_builder& own, source_selector& selector, rejoin_host& host);

    /// Queues the uncovered changes that are due. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now);

    // --- Changes without batches.

    /// True if the joined batches and the pending changes contain all changes of this node's objects.
    [[nodiscard]] bool is_covered() const noexcept {
        return !host_.is_receiving_transfer() && uncovered_.is_empty() && !context_.marks.has_kept();
    }

    /// Returns a version vector that covers all changes in the store. It exceeds the joined batches if some of the
    /// changes arrived without their batches.
    [[nodiscard]] batch_vector covered() const;

    /// Puts the uncovered changes into new batches, unless a peer that is not stopping has all of them. Called before a
    /// node gives up its objects, since the changes might exist nowhere else.
    void publish_leftovers(net::monotonic_time now);

    // --- Recovery from the disk.

    /// Records that these objects contain changes whose batches are not restored. `has` must cover those batches.
    void restore_leftovers(net::monotonic_time now, const std::vector<std::size_t>& indices,
                           const batch_vector& has);

    // --- The parts, for state transfers, snapshots and garbage collection.

    [[nodiscard]] uncovered_objects& uncovered() noexcept { return uncovered_; }

    [[nodiscard]] const uncovered_objects& uncovered() const noexcept { return uncovered_; }

    [[nodiscard]] retired_origins& retired() noexcept { return retired_; }

    [[nodiscard]] const retired_origins& retired() const noexcept { return retired_; }

private:
    void batch_partly_joined(net::monotonic_time now, const crdt::replica_id& sender,
                             const batch_vector::entry& batch,
                             const std::vector<std::size_t>& changed) override;

    [[nodiscard]] const batch_vector& joined() const noexcept { return context_.joined.vector.entries(); }

    /// True while some uncovered objects wait for acks of the ones before them, or for the node to open.
    [[nodiscard]] bool is_publishing() const;

    delta_context& context_;
    batch_builder& own_;
    rejoin_host& host_;
    uncovered_objects uncovered_{context_};
    retired_origins retired_;
};

} // namespace phoenix::replication
