// Runs all groups of a node under one member id: routes their messages, and calls each group when it has work.
//
// The cost of a loop turn depends on the number of groups that have work, not on the total number of groups.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/group_driver.hpp"
#include "raft/group/service_context.hpp"
#include "raft/log/shared_log.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace phoenix::replication::raft {

class group_runner {
public:
    using group_map = std::map<std::uint64_t, std::unique_ptr<hosted_group>>;

    /// `content` is empty if the node has no directory. The other arguments must outlive the runner. Groups that
    /// are added to `groups` later start in the next tick().
    group_runner(service_context& context, const group_map& groups, std::optional<directory_content> content);

    /// Runs the groups until the task is cancelled or a group is discarded, then hands over leadership and returns an
    /// empty string. If this node must drop its data and rejoin as a new member, returns the reason instead. Throws
    /// errc::not_durable if the disk fails.
    [[nodiscard]] net::task<std::string> run();

    /// See journal::unsynced_age().
    [[nodiscard]] net::nanoseconds unsynced_age() const noexcept {
        return log_ ? log_->unsynced_age() : net::nanoseconds(0);
    }

    /// See journal::is_full().
    [[nodiscard]] bool is_disk_full() const noexcept { return log_ && log_->is_disk_full(); }

    /// True while the groups are running. The functions below may be called only then.
    [[nodiscard]] bool is_running() const noexcept { return is_running_; }

    [[nodiscard]] bool is_stopping() const noexcept { return stop_requested_.is_set(); }

    /// Reports that messages to and from a node may have been lost.
    void reset_peer(node_id node);

    void receive(node_id node, const codec::raft_hello& greeting);
    void receive(node_id node, const codec::raft_survey& received);
    /// A call of tick() must follow. Throws errc::protocol_violation.
    void receive(node_id node, const codec::raft_steps& all);
    void receive(node_id node, codec::raft_snapshot part);
    void receive(node_id node, const codec::raft_snapshot_ack& ack);

    void tick(net::monotonic_time now);

    [[nodiscard]] net::monotonic_time next_tick() const noexcept {
        return timers_.empty() ? net::no_deadline : timers_.begin()->first;
    }

private:
    struct slot {
        std::optional<group_driver> driver;
        /// This group's keys in `timers_` and `writers_`; `no_deadline` or 0 if the group is not in that set.
        net::monotonic_time due = net::no_deadline;
        std::uint64_t awaited_record = 0;
        bool is_scheduled = false;
    };

    [[nodiscard]] static net::task<> serve(net::scope& children, group_runner* self);
    void start_groups(net::scope& children);
    void start_new_groups();
    void stop_groups(const std::string& why);
    /// Lets the holders of locks release them while the groups still run. Otherwise, the others would wait for the
    /// leases.
    [[nodiscard]] net::task<> release_locks();
    [[nodiscard]] net::task<> hand_over();
    [[nodiscard]] net::task<> finish_log();
    /// Ends the alarm once the operator has removed the copy of a contradicted log.
    [[nodiscard]] net::task<> watch_contradicted_files();
    void log_progressed();
    [[nodiscard]] bool is_restarting() const;
    [[nodiscard]] std::string stop_reason() const;
    [[nodiscard]] std::string disk_failure() const;

    /// Returns null if the group is not open here, or if this member's disk id is not `to_disk`.
    [[nodiscard]] group_driver* find(std::uint64_t group, std::uint64_t to_disk) noexcept;
    /// Runs the group in the next tick. Returns false if it is scheduled already.
    bool schedule(slot& which);
    void run_group(slot& own);

    /// Ends run(), so that this node joins its groups as a new member. Does nothing and returns false if one of the
    /// groups, open or not, would have no quorum without this member.
    bool renew(const std::string& why);

    service_context& context_;
    const group_map& opened_;
    /// The groups of `opened_` that this runner has started.
    std::map<std::uint64_t, hosted_group*> groups_;
    /// Owns the tasks of the groups; null until they start.
    net::scope* tasks_ = nullptr;
    /// The promises (bootstrap.hpp) that were in the directory, by group.
    std::map<std::uint64_t, configuration> promises_;
    /// The index of each group's incomplete snapshot in the directory.
    std::map<std::uint64_t, log_index> incoming_;
    std::optional<shared_log> log_;

    std::map<std::uint64_t, slot> slots_;
    /// Groups to run in the next tick.
    std::vector<slot*> scheduled_;
    /// Groups sorted by their next timeout (`timers_`), and by the log record that they wait for (`writers_`).
    std::set<std::pair<net::monotonic_time, std::uint64_t>> timers_;
    std::set<std::pair<std::uint64_t, std::uint64_t>> writers_;

    bool is_running_ = false;
    net::event stop_requested_;
    /// The nodes that claim that this member has lost durable entries.
    std::set<std::uint64_t> doubters_;
    /// The result of run().
    std::string doubt_;
};

} // namespace phoenix::replication::raft
