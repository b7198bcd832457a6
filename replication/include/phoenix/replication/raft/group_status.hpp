// The state of a Raft group as one node sees it, for operators and for monitoring.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/raft/configuration.hpp>
#include <phoenix/replication/raft/states.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

/// Totals since this process started.
struct group_counters {
    /// Calls of propose() and resolve(), by outcome. The outcome `expired` counts as `unknown`. A call of resolve()
    /// proposes a log entry of its own. The call is counted under the outcome of that new entry, whatever happened to
    /// the original proposal.
    std::uint64_t committed = 0;
    std::uint64_t rejected = 0;
    std::uint64_t unknown = 0;
    /// Calls of catch_up().
    std::uint64_t reads = 0;
    std::uint64_t failed_reads = 0;
    /// The number of terms in which this node has known a leader.
    std::uint64_t leader_changes = 0;
    std::uint64_t snapshots_saved = 0;
    std::uint64_t snapshots_installed = 0;
    std::uint64_t snapshot_bytes_sent = 0;
};

/// A leader change or a membership change.
struct group_event {
    log_index index;
    raft::term term;
    /// Set for a change of the leader.
    std::optional<election_cause> cause;
    /// A sentence such as "node 2 leads term 7, because the previous leader stopped answering".
    std::string text;
    /// The id of the new leader; 0 for other events.
    node_id leader = 0;
};

struct group_status {
    struct follower {
        member_id id;
        replication_state state;
        /// The follower has all entries up to this one on its disk.
        log_index matched;
    };

    std::string name;
    member_id self;
    /// False while the service is starting or after it has stopped. The fields from `role` to `followers` are then
    /// empty.
    bool is_running = false;

    raft::role role = raft::role::follower;
    /// Empty if no leader is known.
    member_id leader;
    raft::term term;
    /// The last entry in this node's log.
    log_index last;
    raft::term last_term;
    log_index durable;
    log_index committed;
    /// 0 while the state is being restored from a snapshot.
    log_index applied;
    log_index snapshot;
    /// The size of the entries after `committed`.
    std::size_t uncommitted_bytes = 0;
    configuration members;
    /// Empty unless this node leads the group.
    std::vector<follower> followers;
    /// On the leader: linked nodes that have the data directory of another member. Only an operator can add them, since
    /// that member may have sent a wrong node id, and would get a second vote.
    std::vector<node_id> aliases;

    /// The reason why this node applies no further entries; empty if all is well.
    std::string failure;
    /// Empty unless a leader contradicts entries that this node has committed, or has done so in any of the node's
    /// groups. The alarm lasts until the operator removes the copy of these entries that the text names. Without a
    /// directory, it lasts until the process ends.
    std::string alarm;
    /// The latest events that this process has applied, oldest first.
    std::vector<group_event> events;
    group_counters counters;

    [[nodiscard]] bool is_leader() const noexcept { return role == raft::role::leader; }
};

} // namespace phoenix::replication::raft
