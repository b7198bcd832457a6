// The wait of a node with damaged data. The node may have lost writes that it has confirmed, so it keeps loading until
// each majority includes a *witness*: a member that has supplied everything that it had after loading. Use the class
// only on the loop's thread.
#pragma once

#include "shard/consistency/read_tracker.hpp"

#include <string>
#include <string_view>

namespace phoenix::replication::detail {

class witness_wait {
public:
    /// The arguments must outlive this object.
    witness_wait(const replicator& delta, read_tracker& reads) noexcept : delta_(delta), reads_(reads) {}

    /// Asks the members that must still supply their data, and names them; empty if there are none. Call it after each
    /// tick.
    [[nodiscard]] std::string ask_missing();

    /// True if every member that ask_missing() has named is linked, but cannot vouch for its data. Such a member waits
    /// for this node in turn, so only an operator can end the wait.
    [[nodiscard]] bool is_hopeless() const noexcept { return is_hopeless_; }

    /// Returns the reason why the node keeps loading, and says what an operator can do.
    [[nodiscard]] std::string explain(std::string_view damage, std::string_view awaited) const;

private:
    [[nodiscard]] bool is_linked_in_doubt(node_id node) const;

    const replicator& delta_;
    read_tracker& reads_;
    read_tracker::poll poll_;
    bool is_hopeless_ = false;
};

} // namespace phoenix::replication::detail
