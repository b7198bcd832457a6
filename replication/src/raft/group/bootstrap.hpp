// Bootstraps a group without an operator; see node_options::bootstrap_expect.
//
// The initial members are the N members with the lowest ids. Their disk ids determine the group's first configuration, including its
// cluster id.
//
// 1. An initial member *promises* a configuration once all initial members see the same one, all members are linked, and
//    no node reports the group. The promise is on disk before the initial member tells anyone.
// 2. An initial member starts the group once all initial members have made the same promise, or one of them has started
//    it. All of them write the same first log entry, or the same snapshot from a backup. So it does not matter which
//    ones get that far before a crash.
// 3. If a disk is lost in between, the others replace their promise as in step 1, but only if the lost disks were no
//    majority of the voters. The remaining disks do not have the group, so it has never committed anything.
//
// So once a group has committed an entry, the disk of any member that has it prevents a second group.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/group/snapshot_store.hpp"
#include "raft/group/survey.hpp"
#include "raft/log/shared_log.hpp"

#include <set>
#include <string>

namespace phoenix::replication::raft {

/// Returns the configuration that the initial members' present disks determine; an empty one unless all initial members
/// are linked.
[[nodiscard]] configuration first_configuration(const hosted_group& group);

class bootstrap {
public:
    /// `log` is null if the node has no directory. All arguments must outlive this object.
    bootstrap(hosted_group& group, snapshot_store& snapshots, shared_log* log) noexcept
        : group_(group), context_(group.context()), snapshots_(snapshots), log_(log) {}

    /// Runs until this node has the group.
    [[nodiscard]] net::task<> run();

private:
    /// Takes the next step. Returns the reason if none is possible yet.
    [[nodiscard]] net::task<std::string> advance();
    /// Returns a reason to suspect that the group exists; empty if there is none.
    [[nodiscard]] std::string suspicion() const;
    /// Returns the reason why the initial members cannot agree on `first`; empty if they can.
    [[nodiscard]] std::string disagreement(const survey& peers, const configuration& first) const;
    /// Returns the reason if the promise cannot be saved.
    [[nodiscard]] net::task<std::string> promise(configuration first);
    /// Returns the reason if the state from a backup cannot be saved.
    [[nodiscard]] net::task<std::string> start_group();

    hosted_group& group_;
    service_context& context_;
    snapshot_store& snapshots_;
    shared_log* const log_;
    /// The nodes whose latest answer has reported the group, even if their links have ended since.
    std::set<node_id> holders_;
};

} // namespace phoenix::replication::raft
