// Folds counters: replaces the shares of closed incarnations by their sum, and drops their floors (crdt::foldable).
//
// Only the process that has run the latest closing folds (closings.hpp). If two did, one fold could overtake the other,
// and a share would count twice. Not thread-safe.
#pragma once

#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/gc/closings.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstdint>

namespace phoenix::replication {

class counter_pruner {
public:
    /// The arguments must outlive the pruner.
    counter_pruner(procedure& runner, object_store& objects, const replicator& delta, const closings& closer,
                   const gc_options& options) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), closings_(closer), options_(options) {}

    /// The body of the procedure, which must be restarted when the node has a new incarnation.
    [[nodiscard]] net::task<> run();

    void describe(gc_status& status) const { status.folded_objects = folded_; }

private:
    [[nodiscard]] bool may_fold() const;
    /// Folds the objects with garbage whose last change is after `since`, and not after `until`. If `since` is 0, folds
    /// all objects.
    [[nodiscard]] net::task<> fold_objects(std::uint64_t since, std::uint64_t until);

    procedure& procedure_;
    object_store& objects_;
    const replicator& delta_;
    const closings& closings_;
    const gc_options& options_;
    const procedure::condition may_fold_ = [this] {
        return may_fold();
    };
    std::uint64_t folded_ = 0;
};

} // namespace phoenix::replication
