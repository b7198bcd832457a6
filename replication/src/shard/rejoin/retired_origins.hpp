// Verifies the summaries in peers' vectors (base/batch_vector.hpp), and adopts them.
//
//   retired.admit(now, peer, message);              // before an ack is applied
//   retired.serve(now);                             // in each tick
//
// A summary makes every batch of its incarnations count as joined. So a node accepts one in only two cases. If it has
// exactly the summarized entries, it replaces them. If it has none of them, a state transfer brings the summary.
// Otherwise, nobody can tell any more which of its batches the peer has: the node ends the link, and keeps its data.
//
// A process whose clock was set back can write in a retired incarnation before it learns of that. As long as it has sent
// nothing, it knows that no node has these changes, and repeats them in a batch of its next incarnation.
//
// tests/models/retirement.py is a model of the rules. Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "shard/delta/batch_builder.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/delta/source_selector.hpp"
#include "shard/rejoin/uncovered_objects.hpp"
#include "shard/rejoin/unsent_changes.hpp"

#include <cstddef>
#include <cstdint>
#include <set>

namespace phoenix::replication {

class retired_origins {
public:
    /// All arguments must outlive this object.
    retired_origins(delta_context& context, batch_builder& own, source_selector& selector,
                    state_sources& sources, unsent_changes& unsent,
                    const uncovered_objects& uncovered) noexcept
        : context_(context), own_(own), selector_(selector), sources_(sources), unsent_(unsent),
          uncovered_(uncovered) {}

    /// Adopts the summaries that match this node's entries. Throws errc::stale if one contradicts them.
    void admit(net::monotonic_time now, const peer_link& from, const batch_vector& has);

    /// The same for an ack. A relayed summary is erased instead of refused, since the peer may be unable to verify it.
    void admit(net::monotonic_time now, const peer_link& from, codec::ack& message);

    /// Verifies the vectors of all linked peers again if this node has gained origins.
    void serve(net::monotonic_time now);

    /// Replaces this node's entries by a summary of them, and tells the peers.
    void adopt(net::monotonic_time now, const batch_vector::entry& summary);

    /// Must be called before this process takes a new incarnation, when all its changes are in batches.
    void end_incarnation() { made_.advance(context_.objects.self(), own_.last_number()); }

    /// The batches in which this process has repeated changes. A peer has these changes only once it has the batches.
    [[nodiscard]] const batch_vector& repetitions() const noexcept { return repetitions_; }

    /// The number of calls of adopt().
    [[nodiscard]] std::uint64_t adoptions() const noexcept { return adoptions_; }

    /// True if this node has ever refused a summary.
    [[nodiscard]] bool has_refused() const noexcept { return has_refused_; }

private:
    [[nodiscard]] bool is_known(const batch_vector::entry& summary) const noexcept;
    [[nodiscard]] bool retires_self(const batch_vector::entry& summary) const noexcept;
    [[nodiscard]] bool contradicts(const batch_vector::entry& summary) const;
    void admit_summary(net::monotonic_time now, const peer_link& from, const batch_vector::entry& summary);
    /// Returns the joined batches, without those whose changes were repeated.
    [[nodiscard]] batch_vector unrepeated() const;
    /// Repeats the changes that this process has made in the incarnations up to `last`, as far as possible.
    void repeat_unsent(net::monotonic_time now, const crdt::replica_id& last);
    /// Returns false, and does nothing, if the log lacks one of the batches.
    [[nodiscard]] bool publish_batches(const crdt::replica_id& origin, std::uint64_t last);

    delta_context& context_;
    batch_builder& own_;
    source_selector& selector_;
    state_sources& sources_;
    unsent_changes& unsent_;
    const uncovered_objects& uncovered_;
    /// The batches of this process's former incarnations, and the origins among them whose changes were repeated.
    batch_vector made_;
    std::set<crdt::replica_id> repeated_;
    batch_vector repetitions_;
    /// The size of the joined vector at the last serve(); 0 after an adoption.
    std::size_t origins_seen_ = 0;
    std::uint64_t adoptions_ = 0;
    bool has_refused_ = false;
};

} // namespace phoenix::replication
