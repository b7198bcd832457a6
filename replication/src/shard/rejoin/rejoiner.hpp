// The rare cases of replication, which arise when a node returns after an absence, or loses a peer at a bad moment.
//
//   wake_at(rejoin.serve(now));                     // in each tick, before the batch is closed
//   if (const peer_link* const source = rejoin.detect_staleness(now)) { ... }   // after each tick
//   if (rejoin.is_stale() && rejoin.hand_over(now)) { ... }                     // the node may drop its state
//
// The write path relies on two things: every change travels in a batch, and every node sees a removal before any node
// forgets it. This class repairs the cases in which one of them fails. While none occurs, it has nothing to do.
//
// **A node has missed a removal that the others have forgotten.** They did not wait for it, because it was excluded or
// off the member list. Merging its state would bring the removed data back. Such a node is *stale*. Its steps are:
//
// 1. It finds out. A peer names the batches whose removals it has forgotten (watermarks.hpp). The node is stale if it
//    lacks some of them, but has older data that they may have removed (state_sources.hpp).
// 2. It refuses writes, and hands over the changes that only it has. It must not send whole objects, so it keeps these
//    changes even after its log has overflowed (unsent_changes.hpp).
// 3. It drops its state, and loads from its peers like a new node (shard::reload).
//
// **A removal has overtaken the addition that it removes**, and the only node with that addition was then away. The
// others forget the removal, so the addition would take effect when that node returns. A returning node therefore sends
// its removals again (repeated_removals.hpp).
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

#include "shard/rejoin/repeated_removals.hpp"
#include "shard/rejoin/retired_origins.hpp"
#include "shard/rejoin/uncovered_objects.hpp"
#include "shard/rejoin/unsent_changes.hpp"
#include "shard/rejoin/watermarks.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace phoenix::replication {

/// The owner of the links.
class rejoin_host {
public:
    virtual ~rejoin_host() = default;

    [[nodiscard]] virtual bool is_receiving_transfer() const noexcept = 0;
    [[nodiscard]] virtual bool is_sending_transfer() const noexcept = 0;
    [[nodiscard]] virtual bool is_memory_short() const = 0;
    /// True if further batches of this node would have to wait in the log.
    [[nodiscard]] virtual bool has_backlog() const = 0;
    /// True if a linked peer lacks some of these batches. Peers that need a state transfer do not count.
    [[nodiscard]] virtual bool is_under_way(const batch_vector& batches) const = 0;
    virtual void request_acks() noexcept = 0;
};

class rejoiner final : private rare_cases {
public:
    /// All arguments must outlive this object.
    rejoiner(delta_context& context, batch_builder& own, source_selector& selector, rejoin_host& host);

    /// Queues the repeated removals and the uncovered changes that are due. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now);

    /// Must be called before ack_exchange::link_down().
    void link_down(link_id link);

    /// Returns the earliest time at which this node should request a transfer that a peer offers. While memory is short,
    /// it first delivers its unsent changes, so that the objects of the other side can take their room.
    [[nodiscard]] net::monotonic_time postpone_transfer(net::monotonic_time now);

    /// Must be called when no peer offers a transfer any more.
    void end_postponement() noexcept { postponed_.reset(); }

    /// Must be called before the first object of a transfer is joined.
    void transfer_requested(const peer_link& from) {
        end_postponement();
        sources_.add_transfer(marks_.with_marks_of(from.id, from.has), joined());
    }

    // --- Changes without batches.

    /// True if the joined batches and the pending changes contain all changes of this node's objects.
    [[nodiscard]] bool is_covered() const noexcept {
        return !host_.is_receiving_transfer() && uncovered_.is_empty() && !removals_.is_due();
    }

    /// Returns a version vector that covers all changes in the store. It exceeds the joined batches if some of the
    /// changes arrived without their batches.
    [[nodiscard]] batch_vector covered() const;

    /// Puts the uncovered changes into new batches, unless a peer that is not stopping has all of them. Called before a
    /// node gives up its objects, since the changes might exist nowhere else. Precondition: the node knows whether it
    /// is stale, or nothing is ever forgotten.
    void publish_leftovers(net::monotonic_time now);

    /// Like publish_leftovers(), but returns false if the node must first learn whether it is stale. In that case, call
    /// it again after each tick.
    [[nodiscard]] bool try_publish_leftovers(net::monotonic_time now);

    // --- The three steps of a stale node.

    /// Updates is_stale(). If that has become true, returns the peer that has forgotten the removals; otherwise null.
    [[nodiscard]] const peer_link* detect_staleness(net::monotonic_time now);

    /// Local writes throw errc::reloading while this is true, so that the handover comes to an end.
    [[nodiscard]] bool is_stale() const noexcept { return is_stale_; }

    /// Makes batches of the changes that no peer has. Returns true once the relevant peers have everything that this
    /// node has. A peer is relevant if it is in the phase `open` and has a watermark that this node lacks.
    [[nodiscard]] bool hand_over(net::monotonic_time now);

    /// Does this class's part of replicator::drop_state().
    void drop_state();

    // --- Recovery from the disk.

    /// Must be called before the vector of a snapshot is restored.
    void prepare_restore(const batch_vector& has);

    /// Records that these objects contain changes whose batches are not restored. `has` must cover those batches.
    void restore_leftovers(net::monotonic_time now, const std::vector<std::size_t>& indices,
                           const batch_vector& has);

    // --- The parts, for state transfers, snapshots and garbage collection.

    [[nodiscard]] watermarks& marks() noexcept { return marks_; }

    [[nodiscard]] unsent_changes& unsent() noexcept { return unsent_; }

    [[nodiscard]] uncovered_objects& uncovered() noexcept { return uncovered_; }

    [[nodiscard]] retired_origins& retired() noexcept { return retired_; }

    [[nodiscard]] const retired_origins& retired() const noexcept { return retired_; }

private:
    void origin_added(const crdt::replica_id& origin) override { sources_.add_origin(origin); }

    void batch_partly_joined(net::monotonic_time now, const crdt::replica_id& sender,
                             const batch_vector::entry& batch,
                             const std::vector<std::size_t>& changed) override;

    [[nodiscard]] const logged_batch* find_evicted(const crdt::replica_id& origin,
                                                   std::uint64_t number) const override {
        return unsent_.find_batch(origin, number);
    }

    [[nodiscard]] const batch_vector& joined() const noexcept { return context_.joined.vector.entries(); }

    /// True while some uncovered objects wait until the peers have acknowledged the ones before them.
    [[nodiscard]] bool is_publishing() const;

    struct postponement {
        net::monotonic_time since;
        /// The last time at which this node was seen sending a transfer, or else `since`.
        net::monotonic_time active;
    };

    delta_context& context_;
    batch_builder& own_;
    rejoin_host& host_;
    state_sources sources_;
    watermarks marks_{context_.acks, sources_, context_.options.frames};
    unsent_changes unsent_{context_};
    uncovered_objects uncovered_{context_, marks_, sources_};
    repeated_removals removals_{context_};
    retired_origins retired_;
    /// The number of changes of the member list at the last serve().
    std::uint64_t members_seen_ = 0;
    std::optional<postponement> postponed_;
    bool is_stale_ = false;
};

} // namespace phoenix::replication
