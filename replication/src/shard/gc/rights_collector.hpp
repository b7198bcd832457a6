// Takes over the rights that ended incarnations hold in bounded counters (crdt::keeps_rights).
//
// Each node takes over from its own former incarnations. The first member also takes over from nodes that have left,
// which in a placed shard includes its former replicas. Both need a closing first (closings.hpp). Rights can reach an incarnation after its end, so the
// collector searches all objects that change. Not thread-safe.
#pragma once

#include "base/procedure.hpp"
#include "shard/gc/closings.hpp"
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
                     const barriers& rounds, closings& closer, const gc_options& options) noexcept
        : procedure_(runner), objects_(objects), delta_(delta), members_(delta.members()), barriers_(rounds),
          closings_(closer), options_(options) {}

    /// The body of the procedure. That must be restarted when the node has a new incarnation, and in the tick after a
    /// change of member_list::resident_arrivals(): the heirs may then be others, also in objects that have not changed.
    [[nodiscard]] net::task<> run();

    /// Makes the next search visit all objects. Unlike a restart, this cannot starve a takeover while guests keep ending.
    void search_again() noexcept { searched_ = 0; }

private:
    /// The rights of an ended holder in one object.
    struct holding {
        std::size_t index;
        crdt::replica_id holder;
    };

    /// True if this node is the one that takes over from `holder`.
    [[nodiscard]] bool is_heir_of(const crdt::replica_id& holder) const;
    [[nodiscard]] net::task<std::vector<holding>> search();
    [[nodiscard]] net::task<> take_over(std::vector<holding> stranded);

    procedure& procedure_;
    object_store& objects_;
    const replicator& delta_;
    const member_list& members_;
    const barriers& barriers_;
    closings& closings_;
    const gc_options& options_;
    /// The next search visits the objects that have changed after the change with this number.
    std::uint64_t searched_ = 0;
};

} // namespace phoenix::replication
