// The evidence that a node without data of its own needs in order to finish loading.
//
//   start_evidence evidence(acks);
//   const empty_start heard = evidence.update(misses_peer);    // after each tick; opening_rules.hpp judges it
//
// Either the node has received everything that one loaded peer had, or all nodes that it can reach are empty, and none
// of them misses a peer. It is not enough that the linked peers are empty: one of them may wait for the node with the
// data. So each empty node reports for how many hops around it all is known to be empty (codec::ack::empty_hops). That
// number grows by one with each exchange, up to the distance of the nearest node that has data or misses a peer. Once
// it exceeds the greatest distance that a node can have, there is no such node. In a full mesh, this takes one
// exchange. Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>

#include "base/batch_vector.hpp"
#include "shard/progress/ack_exchange.hpp"
#include "shard/progress/opening_rules.hpp"

#include <cstdint>
#include <map>
#include <vector>

namespace phoenix::replication {

class start_evidence {
public:
    /// `acks` must outlive this object.
    explicit start_evidence(ack_exchange& acks) noexcept : acks_(acks) {}

    /// Returns what the peers have reported. `misses_peer` is true if the host expects a peer in vain. Also updates
    /// ack_exchange::set_empty_hops().
    [[nodiscard]] empty_start update(bool misses_peer);

    /// Remembers which batches a peer has, if it has loaded. Must be called before a link is removed.
    void observe(const peer_link& link);

private:
    /// Returns the loaded peers that have answered, unless they were removed or have returned empty.
    [[nodiscard]] std::vector<node_id> find_sources() const;
    /// Returns a bound for the number of hops to any node that can be reached.
    [[nodiscard]] std::uint32_t distance_max() const;

    ack_exchange& acks_;
    /// The batches that each loaded peer had at its first report. A broken link does not make them unknown again.
    std::map<crdt::replica_id, batch_vector> sources_;
};

} // namespace phoenix::replication
