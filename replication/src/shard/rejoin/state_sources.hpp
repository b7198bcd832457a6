// The origins of a node's data. They show whether the node may hold data that other nodes have removed and forgotten.
//
// A node is stale for a watermark (watermarks.hpp) if it lacks some of the watermark's batches, but holds data from the
// watermark's other batches. A missing batch may have removed that data, and the other nodes may have collected the
// removal. Data from a state transfer is harmless if the sender had the whole watermark. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"

#include <vector>

namespace phoenix::replication {

class state_sources {
public:
    /// Records that the node may hold arbitrarily old data of this origin, from the origin's first batch or from disk.
    void add_origin(const crdt::replica_id& origin) { origins_.advance(origin, 1); }

    void add_origins(const batch_vector& all);

    /// Records a transfer that is about to begin. `source` is the sender's version vector, and `joined` is this node's.
    void add_transfer(batch_vector source, const batch_vector& joined);

    /// Records that objects may contain changes from these batches, although the batches were not joined.
    void add_leftovers(const batch_vector& batches) { leftovers_.merge(batches); }

    /// Replaces the origins that the node has retired.
    void shorten(const batch_vector::entry& summary) { origins_.shorten(summary); }

    [[nodiscard]] bool is_stale_for(const batch_vector& watermark, const batch_vector& joined) const;

    /// Returns, in ascending order, each replica for which this node may hold changes beyond the vector `theirs`.
    [[nodiscard]] std::vector<crdt::replica_id> writers_beyond(const batch_vector& theirs,
                                                               batch_vector joined) const;

private:
    /// Only the replicas matter, not their numbers.
    batch_vector origins_;
    /// The vectors of the senders of recent transfers.
    std::vector<batch_vector> transfers_;
    batch_vector leftovers_;
};

} // namespace phoenix::replication
