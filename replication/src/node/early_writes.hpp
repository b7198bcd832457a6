// Corrects the incarnation and the timestamps of the writes that a node has made before it met its cluster.
//
//   early.describe(greeting);                       // in each handshake
//   early.hear(peer);
//   co_await early.move_writes(true);               // at its end, before any data is exchanged
//
// An empty process takes its incarnation from the clock. If that is behind, a closing may have ended the incarnation
// already, and the members would take the new writes for data from the past. No member has seen these writes, so they
// can be given another incarnation. Nodes without a cluster may have passed them to each other. Each of those nodes
// chooses the same new name, since no closing completes until all of them have joined, or are banned.
//
// Timestamps come from the same clock. If that is ahead, they would win against later writes, and if it is behind, they
// would lose against earlier ones. So they move to the time of the first peer, before any node has seen them. If that
// peer has no cluster either, it is unknown whose clock is right, and only the faster one gives way.
//
// Use the class only on the loop's thread.
#pragma once

#include <phoenix/crdt/detail/replica_renaming.hpp>
#include <phoenix/crdt/dot_vector.hpp>

#include "node/incarnation_keeper.hpp"

namespace phoenix::replication::detail {

/// Returns names directly above the `closed` incarnations for those of the `origins` that are among them.
[[nodiscard]] crdt::detail::replica_renaming plan_renaming(const batch_vector& origins,
                                                           const crdt::dot_vector& closed);

/// Keeps the other known newcomers out of the bans of their ids. Their rows may only seem to be that old, if their
/// clocks are behind. A node that has never been in a cluster must call this before it adopts its first member list.
void lift_newcomers(member_list& known, const codec::raft_member_list& first);

/// True if the peer's ban was meant for the copy that began in the incarnation `first`, rather than for an earlier one.
[[nodiscard]] bool is_ban_of_copy(const session_peer& peer, std::uint64_t first) noexcept;

class early_writes {
public:
    /// The references must outlive this object.
    early_writes(shard& ordinary, const closing_ledger& ledger, incarnation_keeper& incarnations) noexcept
        : shard_(ordinary), ledger_(ledger), incarnations_(incarnations) {}

    /// Throws errc::not_ready while the node has no data of its own, and is loading.
    void expect_loaded() const;

    /// Fills in the last three members of a codec::welcome.
    void describe(codec::welcome& greeting) const;

    /// Records the incarnations that a peer calls closed, and its time. Must precede the adoption of its cluster.
    void hear(const session_peer& peer);

    /// Moves the timestamps, and, for a link to a cluster, renames the writes of the closed incarnations. Waits until
    /// the disk has the result. Either change begins a new incarnation, which ends the handshake.
    [[nodiscard]] net::task<> move_writes(bool joins_cluster);

private:
    /// True if no other node can have a write that this node has.
    [[nodiscard]] bool has_only_private_writes() const;

    shard& shard_;
    const closing_ledger& ledger_;
    incarnation_keeper& incarnations_;
    /// Passed on to other newcomers, since the ledger learns of the closings only from a link.
    crdt::dot_vector heard_;
    /// The lead of the last peer's timestamps, as far as this node must follow it.
    std::chrono::microseconds shift_{0};
    /// The batches that this node had after the last renaming.
    batch_vector renamed_;
};

} // namespace phoenix::replication::detail
