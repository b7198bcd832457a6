// Verifies the summaries in peers' vectors (base/batch_vector.hpp), and adopts them.
//
//   retired.admit(now, peer, message);              // before an ack is applied
//   retired.serve(now);                             // in each tick
//
// A summary makes every batch of its incarnations count as joined. So a node accepts one in only two cases. If it has
// exactly the summarized entries, it replaces them. If it has none of them, a state transfer brings the summary.
// Otherwise, nobody can tell any more which of its batches the peer has: the node ends the link, and keeps its data.
//
// tests/models/retirement.py is a model of the rules. Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/delta/source_selector.hpp"
#include "shard/rejoin/uncovered_objects.hpp"

#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

class retired_origins {
public:
    /// All arguments must outlive this object.
    retired_origins(delta_context& context, source_selector& selector,
                    const uncovered_objects& uncovered) noexcept
        : context_(context), selector_(selector), uncovered_(uncovered) {}

    /// Adopts the summaries that match this node's entries. Throws errc::stale if one contradicts them.
    void admit(net::monotonic_time now, const peer_link& from, const batch_vector& has);

    /// The same for an ack.
    void admit(net::monotonic_time now, const peer_link& from, const codec::ack& message);

    /// Verifies the vectors of all linked peers again if this node has gained origins.
    void serve(net::monotonic_time now);

    /// Replaces this node's entries by a summary of them, and tells the peers.
    void adopt(net::monotonic_time now, const batch_vector::entry& summary);

    /// The number of calls of adopt().
    [[nodiscard]] std::uint64_t adoptions() const noexcept { return adoptions_; }

    /// True if this node has ever refused a summary.
    [[nodiscard]] bool has_refused() const noexcept { return has_refused_; }

private:
    [[nodiscard]] bool is_known(const batch_vector::entry& summary) const noexcept;
    [[nodiscard]] bool retires_self(const batch_vector::entry& summary) const noexcept;
    [[nodiscard]] bool contradicts(const batch_vector::entry& summary) const;
    void admit_summary(net::monotonic_time now, const peer_link& from, const batch_vector::entry& summary);

    delta_context& context_;
    source_selector& selector_;
    const uncovered_objects& uncovered_;
    /// The size of the joined vector at the last serve(); 0 after an adoption.
    std::size_t origins_seen_ = 0;
    std::uint64_t adoptions_ = 0;
    bool has_refused_ = false;
};

} // namespace phoenix::replication
