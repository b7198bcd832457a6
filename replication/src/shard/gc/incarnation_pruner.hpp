// Retires this node's oldest incarnations: replaces their entries in the version vector by one summary
// (base/batch_vector.hpp). Acks then take the summary to the other nodes (shard/rejoin/retired_origins.hpp).
// Only closed entries are retired (closings.hpp), of which all holders have the same. Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "base/procedure.hpp"
#include "shard/gc/closings.hpp"
#include "shard/replicator/replicator.hpp"

#include <optional>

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
    /// Returns the summary that is due, if any.
    [[nodiscard]] std::optional<batch_vector::entry> find_summary() const;

    procedure& procedure_;
    const object_store& objects_;
    replicator& delta_;
    const closings& closings_;
    const gc_options& options_;
};

} // namespace phoenix::replication
