// Retires this node's oldest incarnations: replaces their entries in the version vector by one summary
// (base/batch_vector.hpp). Acks then take the summary to the other nodes (shard/rejoin/retired_origins.hpp).
// Only closed entries are retired (closings.hpp), of which all holders have the same. The latest closer also
// retires those of the guests. Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "base/procedure.hpp"
#include "shard/gc/closings.hpp"
#include "shard/replicator/replicator.hpp"

#include <vector>

namespace phoenix::replication {

class incarnation_pruner {
public:
    /// The arguments must outlive the pruner.
    incarnation_pruner(procedure& runner, const object_store& objects, replicator& delta,
                       const closings& closer, const gc_options& options) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), closings_(closer), options_(options) {}

    /// The body of the procedure, which must be restarted when the node has a new incarnation.
    [[nodiscard]] net::task<> run();

private:
    /// The oldest entries of one node, which are closed, and need not be kept.
    struct surplus {
        std::size_t entries = 0;
        crdt::replica_id last = {};
    };

    void retire_guests();
    /// Keeps at least `kept` entries before `latest`, and those within `retention`.
    [[nodiscard]] surplus find_surplus(const crdt::replica_id& latest, std::size_t kept,
                                       net::nanoseconds retention) const;
    /// Retires all of these entries if one node has more than `tolerated`.
    void retire(const std::vector<surplus>& found, std::size_t tolerated);

    procedure& procedure_;
    const object_store& objects_;
    replicator& delta_;
    const closings& closings_;
    const gc_options& options_;
};

} // namespace phoenix::replication
