// The evidence that a node without data of its own needs in order to finish loading.
//
//   start_evidence evidence(acks);
//   const empty_start heard = evidence.update();    // after each tick; opening_rules.hpp judges it
//
// Either the node has received everything that one loaded peer had, or all known nodes are linked to it and empty. It is
// not enough that the linked peers are empty: one of them may wait for the node with the data. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/opening_rules.hpp"

#include <map>
#include <vector>

namespace phoenix::replication {

class start_evidence {
public:
    /// `acks` must outlive this object.
    explicit start_evidence(const ack_exchange& acks) noexcept : acks_(acks) {}

    /// Returns what the peers have reported.
    [[nodiscard]] empty_start update();

    /// Remembers which batches a peer has, if it has loaded. Must be called before a link is removed.
    void observe(const peer_link& link);

private:
    /// Returns the loaded peers that have answered, unless they were removed or have returned empty.
    [[nodiscard]] std::vector<node_id> find_sources() const;

    const ack_exchange& acks_;
    /// The batches that each loaded peer had at its first report. A broken link does not make them unknown again.
    std::map<crdt::replica_id, batch_vector> sources_;
};

} // namespace phoenix::replication
