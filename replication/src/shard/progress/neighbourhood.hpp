// The nodes within two hops: those that this node is linked to, and those that its peers are linked to.
// Not thread-safe.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include "shard/progress/peer_table.hpp"

#include <cstdint>
#include <vector>

namespace phoenix::replication {

class neighbourhood {
public:
    /// `peers` must outlive this object.
    explicit neighbourhood(const peer_table& peers) noexcept : peers_(peers) {}

    void set_linked(std::vector<crdt::replica_id> processes);

    /// Ids of the linked nodes, ascending, each once.
    [[nodiscard]] const std::vector<node_id>& linked() const noexcept { return linked_; }

    [[nodiscard]] bool is_linked(node_id node) const noexcept;

    /// The number of calls of set_linked().
    [[nodiscard]] std::uint64_t revision() const noexcept { return revision_; }

    /// False for an absent node: neither this node nor a peer is linked to it, and no peer has recently
    /// reported anything new about it.
    [[nodiscard]] bool is_present(net::monotonic_time now, const known_peer& known) const;

    /// Like is_present(), but notices an absence at once if the peers have no links beyond this node's own peers.
    [[nodiscard]] bool is_reachable(net::monotonic_time now, node_id node) const;

private:
    const peer_table& peers_;
    std::vector<crdt::replica_id> processes_;
    std::vector<node_id> linked_;
    std::uint64_t revision_ = 0;
};

} // namespace phoenix::replication
