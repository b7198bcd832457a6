// The changes that have overflowed the batch log while a majority of the members may lack them.
//
//   unsent.add(origin, std::move(batch));           // the log has evicted this batch
//   unsent.trim();                                  // in each tick
//   if (const delta_interval* const next = unsent.find_interval(peer.has)) { ... }
//
// Such a majority can go on without this node (shard/gc/absence_monitor.hpp), and forget removals. On its return, the
// node must then send exactly the changes that the others have never joined. Whole objects could bring removed data
// back. A placed shard can go on without a majority of its copies, so it keeps the changes that any of them may lack.
//
// The oldest batches are kept as they are, up to about one send window. They may have been in flight when the links
// failed, so the others may have any number of them. Later batches are joined into intervals, with one delta for each
// object. The memory therefore grows with the changed objects, not with the number of changes.
//
// The majority can still get later batches through another node of the minority. So an interval ends where a link was
// lost or a transfer began, up to eight intervals for each origin. If the majority nevertheless has a part of an
// interval, data that it removed from that part can return, and the node logs `transfer_stale`.
//
// Source: P. S. Almeida, A. Shoker, C. Baquero, Delta State Replicated Data Types (2018). Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/store/object_store.hpp>

#include "base/batch_vector.hpp"
#include "shard/delta/delta_context.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

namespace phoenix::replication {

/// The join of consecutive batches of one origin.
struct delta_interval {
    crdt::replica_id origin;
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    /// One object for each delta.
    std::shared_ptr<object_store> deltas;
    /// The total size of the batches that this process has joined into the deltas.
    std::size_t batch_bytes = 0;
};

/// A part of the unsent changes, as snapshots contain it.
using unsent_part = std::variant<logged_batch, delta_interval>;

class unsent_changes {
public:
    explicit unsent_changes(delta_context& context) noexcept;

    [[nodiscard]] bool empty() const noexcept { return batches_.batches() == 0 && intervals_.empty(); }

    /// The number of joined deltas.
    [[nodiscard]] std::size_t deltas() const noexcept;

    /// The total size of the batches whose changes are kept. Joined deltas can be much smaller.
    [[nodiscard]] std::size_t bytes() const noexcept;

    /// The size of the batches that are kept as they are.
    [[nodiscard]] std::size_t unjoined_bytes() const noexcept { return batches_.bytes(); }

    [[nodiscard]] const std::vector<delta_interval>& intervals() const noexcept { return intervals_; }

    /// Keeps the changes of an evicted batch, unless held_by_survivors() covers it.
    void add(const crdt::replica_id& origin, logged_batch batch) noexcept;

    /// Makes a placed shard keep changes until they are on the disks of the other copies, too, since a restart would
    /// take an acknowledgement back. `on_disk(node, origin)` returns the last batch that the node cannot lose.
    void await_disks(std::function<std::uint64_t(node_id, const crdt::replica_id&)> on_disk) noexcept {
        on_disk_ = std::move(on_disk);
    }

    /// Ends the intervals at these batches, since a peer is about to get everything up to them.
    void split_after(const batch_vector& batches);

    /// Drops the changes that are no longer needed.
    void trim();

    void clear() noexcept;

    /// Returns a batch that was kept as it is, or null. Valid until the next change.
    [[nodiscard]] const logged_batch* find_batch(const crdt::replica_id& origin, std::uint64_t number) const {
        return batches_.find(origin, number);
    }

    /// Returns an interval that continues the vector `has` without a gap, or null. Valid until the next change.
    [[nodiscard]] const delta_interval* find_interval(const batch_vector& has) const noexcept;

    /// True if `has` covers all kept changes.
    [[nodiscard]] bool is_covered_by(const batch_vector& has) const;

    /// Updates and returns the batches that held_by_survivors() covers. May omit origins without kept batches.
    const batch_vector& update_held();

    // --- Restarts.

    /// Returns the kept changes, followed by the batches in the log that add() would keep.
    [[nodiscard]] std::vector<unsent_part> parts();

    /// Restores the result of parts(). Throws std::system_error if a batch is invalid.
    void restore(net::monotonic_time now, std::vector<unsent_part> parts);

    /// Restores a result of update_held().
    void restore_held(const batch_vector& held) { held_.merge(held); }

private:
    void update_held(const crdt::replica_id& origin);
    [[nodiscard]] bool is_needed(const crdt::replica_id& origin, std::uint64_t number);
    [[nodiscard]] delta_interval& interval_for(const crdt::replica_id& origin, std::uint64_t number);
    void join(const crdt::replica_id& origin, const logged_batch& batch);

    delta_context& context_;
    batch_log batches_;
    /// The intervals of each origin are disjoint, and in ascending order.
    std::vector<delta_interval> intervals_;
    /// The pairs of origin and batch number after which a new interval begins.
    std::vector<std::pair<crdt::replica_id, std::uint64_t>> splits_;
    batch_vector held_;
    std::function<std::uint64_t(node_id, const crdt::replica_id&)> on_disk_;
};

} // namespace phoenix::replication
