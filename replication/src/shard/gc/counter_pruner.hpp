// Folds counters: merges the shares of this node's former incarnations into one share (crdt/gc.hpp). This
// happens once in each incarnation. A large map of counters takes several rounds.
//
// A fold consists of two writes, with a barrier (shard/progress/barriers.hpp) between them: one prepares it, and one
// completes it. Not thread-safe.
#pragma once

#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

class counter_pruner {
public:
    /// The arguments must outlive the pruner.
    counter_pruner(procedure& runner, object_store& objects, const replicator& delta,
                   const member_list& members, barriers& rounds) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), members_(members), barriers_(rounds) {}

    /// The body of the procedure, which must be restarted when the node has a new incarnation.
    [[nodiscard]] net::task<> run();

    /// Must be called when the members have changed.
    void members_changed() noexcept { skipped_ = members_.find_skipped(); }

    void describe(gc_status& status) const;

private:
    /// An incarnation has only one share to fold into, so it must not fold an object twice. A run that follows a failed
    /// one therefore continues its work.
    struct progress {
        crdt::replica_id incarnation;
        /// The next index to prepare; no_index after the last one.
        std::size_t next = 0;
        /// The indices of the objects whose folds are prepared.
        std::vector<std::size_t> prepared;
        /// The large objects in which a further fold was prepared after the last barrier. They need the next one.
        std::vector<std::size_t> continued;
        bool has_prepared_any = false;
        bool is_done = false;
    };

    [[nodiscard]] bool may_fold() const;
    [[nodiscard]] bool is_needed() const;
    [[nodiscard]] net::task<> fold_all();
    [[nodiscard]] net::task<> prepare_folds();
    /// Stops early once member_list::arrivals() differs from `arrivals`.
    [[nodiscard]] net::task<> complete_folds(std::uint64_t arrivals);

    procedure& procedure_;
    object_store& objects_;
    const replicator& delta_;
    const member_list& members_;
    barriers& barriers_;
    const procedure::condition may_fold_ = [this] {
        return may_fold();
    };
    /// A former member that may still return; 0 if there is none.
    node_id skipped_ = 0;
    progress progress_;
    /// The latest barrier of fold_all(); 0 outside of it.
    std::uint64_t request_ = 0;
    std::uint64_t folded_ = 0;
};

} // namespace phoenix::replication
