// The part of a state machine that serves readers on this node, as its hosted_group sees it.
#pragma once

namespace phoenix::replication::raft {

class group_observer {
public:
    /// Called at the end of each tick, and when the group stops or fails.
    virtual void poll() = 0;

    /// Called after the first entry of a new, restored or recovered group. See applied_state::is_original().
    virtual void renumbered(bool is_original) = 0;

    /// True if a node that stops should keep the group running for a moment, because locks are yet to be released.
    [[nodiscard]] virtual bool delays_stop() const noexcept = 0;

protected:
    ~group_observer() = default;
};

} // namespace phoenix::replication::raft
