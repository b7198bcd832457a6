// Tells a shard whose copies are all lost from one that has never had a copy. Both look empty to a census.
//
//   losses.update(own_copy::whole);                 // whenever the peers or the members have changed
//   if (losses.missed_node() != 0) { ... }          // no copy of the shard may begin empty
//
// Every node watches every shard, whether it is a replica or not. A copy is *whole* once it has been open, or was filled
// from a whole one, for as long as it keeps its data (codec::announced_copy::is_whole). A node that has seen a whole
// copy, and sees none now, *misses* the shard, and announces that. Its peers then miss the shard, too, so the knowledge
// outlasts rolling restarts. It ends with a whole copy, or when one of the holders is banned: the check of that removal
// has named the shard, and has demanded departure::with_loss (cluster/departure_rules.hpp).
//
// After a restart of all nodes, only their disks know. A node then misses a shard if its disk shows that the keyspace
// was in use, and a replica has since come back without its data (codec::member::former_incarnation). A node also misses
// a shard for as long as its own copy is damaged, and it sees no whole one. Without disks, the keyspace begins anew.
// Caches are not watched. Use the class only on the loop's thread.
#pragma once

#include "keyspace/service_state.hpp"
#include "keyspace/shard_peer.hpp"

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::detail {

/// Returns the end of an error message: it says that the last copy was on this node, and what an operator can do.
[[nodiscard]] std::string advice_on_loss(node_id node);

class loss_watch {
public:
    /// The arguments must outlive this object.
    loss_watch(const keyspace_state& space, std::uint32_t number, const shard_peers& peers,
               const std::vector<node_id>& replicas) noexcept
        : space_(space), number_(number), peers_(peers), replicas_(replicas) {}

    /// `closed` includes a node without a copy. An `open` copy is not whole yet.
    enum class own_copy : std::uint8_t { closed, damaged, open, whole };

    void update(own_copy own);

    /// True if a ban of this node would count as the acceptance of a loss. The node need not be a holder any more.
    [[nodiscard]] bool is_given_up_with(node_id node) const noexcept;

    /// Sets the fields that tell the peers of a missed shard.
    void describe(codec::announced_copy& own) const noexcept;

    [[nodiscard]] bool has_whole_peer() const noexcept;

    /// Returns the last node that had a whole copy, if this node or a linked one misses the shard; otherwise 0.
    /// While a whole copy is in sight, it returns that node.
    [[nodiscard]] node_id missed_node() const noexcept;

private:
    enum class sighting : std::uint8_t {
        never,    ///< this process has seen no whole copy
        present,  ///< `node_` has one
        missed,   ///< `node_` had the last one
        given_up, ///< the loss was accepted
    };

    /// Returns a default row for an unknown node.
    [[nodiscard]] const codec::member& row_of(node_id node) const noexcept;
    /// Returns a peer with a whole copy whose process has no known successor; 0 if there is none.
    [[nodiscard]] node_id find_whole_peer() const noexcept;
    /// Returns a node that has lost its directory, and had the shard before this process began; 0 if there is none.
    [[nodiscard]] node_id find_emptied_node(own_copy own) const;
    void begin_missing(node_id node);
    void record_bans();

    const keyspace_state& space_;
    const std::uint32_t number_;
    const shard_peers& peers_;
    const std::vector<node_id>& replicas_;
    sighting sighting_ = sighting::never;
    node_id node_ = 0;
    /// The holders when the wait for a whole copy began, each with its codec::member::ban at that time.
    std::vector<std::pair<node_id, std::uint64_t>> bans_;
    /// See codec::announced_copy::bans.
    std::uint32_t bans_sum_ = 0;
    /// The replicas according to the members on this node's disk.
    std::vector<node_id> first_replicas_;
};

} // namespace phoenix::replication::detail
