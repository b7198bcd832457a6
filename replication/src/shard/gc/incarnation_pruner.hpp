// Retires this node's oldest incarnations: replaces their entries in the version vector by one summary
// (base/batch_vector.hpp). Acks then take the summary to the other nodes (shard/rejoin/retired_origins.hpp).
// Not thread-safe.
#pragma once

#include "base/batch_vector.hpp"
#include "base/procedure.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <optional>

namespace phoenix::replication {

class incarnation_pruner {
public:
    /// The arguments must outlive the pruner.
    incarnation_pruner(procedure& runner, const object_store& objects, replicator& delta,
                       const member_list& members, barriers& rounds, const gc_options& options) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), members_(members), barriers_(rounds),
          options_(options) {}

    /// The body of the procedure, which must be restarted when the node has a new incarnation.
    [[nodiscard]] net::task<> run();

private:
    [[nodiscard]] net::task<> retire(batch_vector::entry summary);
    /// Waits until the result of find_summary() may have changed.
    [[nodiscard]] net::task<> until_changed();
    /// Returns the summary that is due, if any.
    [[nodiscard]] std::optional<batch_vector::entry> find_summary() const;

    procedure& procedure_;
    const object_store& objects_;
    replicator& delta_;
    const member_list& members_;
    barriers& barriers_;
    const gc_options& options_;
};

} // namespace phoenix::replication
