// The evidence that a node without data of its own needs in order to finish loading.
//
//   start_evidence evidence(acks);
//   const std::string awaited = evidence.update(unheard);      // after each tick; empty once the evidence suffices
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

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace phoenix::replication {

class start_evidence {
public:
    /// `acks` must outlive this object.
    explicit start_evidence(ack_exchange& acks) noexcept : acks_(acks) {}

    /// Names the nodes whose data or answer is missing; empty if there is enough evidence. `unheard` names the peers
    /// that the host expects in vain, if any. Also updates ack_exchange::set_empty_hops().
    [[nodiscard]] std::string update(std::string_view unheard);

    /// Remembers which batches a peer has, if it has loaded. Must be called before a link is removed.
    void observe(const peer_link& link);

private:
    /// Names the loaded peers that have answered, unless they were removed or have returned empty.
    [[nodiscard]] std::string describe_sources() const;
    /// Returns a bound for the number of hops to any node that can be reached.
    [[nodiscard]] std::uint32_t distance_max() const;

    ack_exchange& acks_;
    /// The batches that each loaded peer had at its first report. A broken link does not make them unknown again.
    std::map<crdt::replica_id, batch_vector> sources_;
};

} // namespace phoenix::replication
