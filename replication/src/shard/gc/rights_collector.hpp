// Takes over the rights that ended incarnations hold in bounded counters (crdt::keeps_rights).
//
// Each node takes over from its own former incarnations. The first member also takes over from nodes that have left for
// good, which in a placed shard includes its former replicas. Rights can reach an incarnation after its end, so the
// collector searches all objects that change. Not thread-safe.
#pragma once

#include <phoenix/replication/status.hpp>

#include "base/procedure.hpp"
#include "shard/progress/barriers.hpp"
#include "shard/replicator/replicator.hpp"

#include <cstddef>
#include <cstdint>
#include <vector>

namespace phoenix::replication {

class rights_collector {
public:
    /// The arguments must outlive the collector.
    rights_collector(procedure& runner, object_store& objects, const replicator& delta,
                     const member_list& members, barriers& rounds, const gc_options& options) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), members_(members), barriers_(rounds),
          options_(options) {}

    /// The body of the procedure. That must be restarted when the node has a new incarnation, and in the tick after a
    /// change of member_list::arrivals(): the heirs may then be others, also in objects that have not changed.
    [[nodiscard]] net::task<> run();

    /// Must be called when a link has ended.
    void link_down() noexcept;

    void describe(gc_status& status) const;

private:
    /// The rights of an ended holder in one object.
    struct holding {
        std::size_t index;
        crdt::replica_id holder;
    };

    /// The variables of one take_over().
    struct takeover {
        std::vector<holding> stranded;
        /// The barrier of the present attempt; 0 between attempts.
        std::uint64_t request = 0;
        /// The node that did not confirm the last barrier; 0 if all did.
        node_id dissenter = 0;
    };

    /// True if this node is the one that takes over from `holder`.
    [[nodiscard]] bool is_heir_of(const crdt::replica_id& holder) const;
    [[nodiscard]] net::task<> search(takeover& round);
    [[nodiscard]] net::task<> take_over(takeover& round);
    /// Takes over as many holdings as fit into a turn. Returns true if it must be called again.
    bool take_some(takeover& round);

    procedure& procedure_;
    object_store& objects_;
    const replicator& delta_;
    const member_list& members_;
    barriers& barriers_;
    const gc_options& options_;
    /// The next search visits the objects that have changed after the change with this number.
    std::uint64_t searched_ = 0;
    /// For the status; null outside of take_over().
    const takeover* current_ = nullptr;
};

} // namespace phoenix::replication
