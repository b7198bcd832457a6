// The batches that hold *blocks*: changes that must become visible together (object_store::keep_together).
//
//   blocks.add(origin, last);                       // a whole block was made or joined
//   blocks.expect(batches);                         // before changes are joined that may be a part of a block
//   if (blocks.is_torn()) { ... }                   // the node is not ready
//   wake_at(blocks.serve(now, acks, patience, out));
//
// Invariant: the objects have no change of a block after last(). So they show each block whole once the node has joined
// last(), and are *torn* until then. A node that sends changes without the rest of their block first names the batches
// that have the rest: in a state transfer, in a snapshot, or in a batch without entries.
//
// A crash can destroy the only copy of the rest. A node concludes this only if a majority of the members has long been
// linked without having it. A node that is cut off therefore stays torn. Not thread-safe.
#pragma once

#include <phoenix/net/time.hpp>
#include <phoenix/replication/protocol.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/tracked_vector.hpp"

#include <cstdint>
#include <utility>

namespace phoenix::replication {

class block_record {
public:
    /// `joined` is this node's version vector, and must outlive the record.
    explicit block_record(const tracked_vector& joined) noexcept : joined_(joined) {}

    /// For each origin, the last batch that may hold a block. Empty in a cluster that has never had one.
    [[nodiscard]] const batch_vector& last() const noexcept { return last_; }

    [[nodiscard]] bool is_torn() const noexcept { return may_be_torn_ && !last_.leq(joined_.entries()); }

    /// Records a block in a batch that counts as joined.
    void add(const crdt::replica_id& origin, std::uint64_t number) { last_.advance(origin, number); }

    /// Records that the objects may get a part of the blocks in these batches.
    void expect(const batch_vector& batches) {
        last_.merge(batches);
        may_be_torn_ = true;
    }

    /// Records that the pending changes include whole objects, which may show a part of any block.
    void note_published() noexcept { has_published_ = !last_.empty(); }

    /// Returns true once after note_published(), unless there are no blocks.
    [[nodiscard]] bool take_published() noexcept { return std::exchange(has_published_, false); }

    /// See batch_vector::shorten().
    void shorten(const batch_vector::entry& summary) { last_.shorten(summary); }

    /// Replaces last(), after the origins were renamed.
    void rename(batch_vector renamed) noexcept { last_ = std::move(renamed); }

    /// Gives up batches that have been lost for `patience`. Returns the latest time for the next call.
    [[nodiscard]] net::monotonic_time serve(net::monotonic_time now, const ack_exchange& acks,
                                            net::nanoseconds patience, protocol_output& out) {
        return may_be_torn_ ? await_rest(now, acks, patience, out) : net::no_deadline;
    }

private:
    [[nodiscard]] net::monotonic_time await_rest(net::monotonic_time now, const ack_exchange& acks,
                                                 net::nanoseconds patience, protocol_output& out);
    /// True if a majority of the members is linked, and no linked peer has a batch that this node waits for.
    [[nodiscard]] bool seems_lost(const ack_exchange& acks) const;

    const tracked_vector& joined_;
    batch_vector last_;
    /// False if this node has joined `last_`, which saves comparing the vectors.
    bool may_be_torn_ = false;
    bool has_published_ = false;
    /// The time at which the missing batches are given up; `no_deadline` unless seems_lost().
    net::monotonic_time gives_up_at_ = net::no_deadline;
};

} // namespace phoenix::replication
