// The wait of a node with damaged data. The node may have lost writes that it has confirmed, so it keeps loading until
// each majority includes a *witness*: a member that has supplied everything that it had after loading. Use the class
// only on the loop's thread.
#pragma once

#include "shard/consistency/read_tracker.hpp"
#include "shard/progress/opening_rules.hpp"

namespace phoenix::replication::detail {

class witness_wait {
public:
    /// The arguments must outlive this object.
    witness_wait(const replicator& delta, read_tracker& reads) noexcept : delta_(delta), reads_(reads) {}

    /// Asks the members that have not supplied their data, and returns the answers so far. Call it after each tick.
    [[nodiscard]] damaged_start ask();

private:
    [[nodiscard]] bool is_linked_in_doubt(node_id node) const;

    const replicator& delta_;
    read_tracker& reads_;
    read_tracker::poll poll_;
};

} // namespace phoenix::replication::detail
