// Performs the I/O of one running group: sends its messages, writes its entries, and transfers its snapshots.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/bootstrap.hpp"
#include "raft/group/hosted_group.hpp"
#include "raft/group/snapshot_receiver.hpp"
#include "raft/group/snapshot_sender.hpp"
#include "raft/group/snapshot_store.hpp"
#include "raft/log/shared_log.hpp"

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <vector>

namespace phoenix::replication::raft {

class group_driver final : private group_host {
public:
    /// Starts the group. `log` is null if the node has no directory. `incoming` is the index of an incomplete snapshot,
    /// or 0. The driver calls `schedule` when it needs a call of run(). All arguments must outlive the driver, and the
    /// driver must outlive its tasks in `work`.
    group_driver(hosted_group& group, shared_log* log, net::scope& work, log_index incoming,
                 std::function<void()> schedule);

    [[nodiscard]] hosted_group& group() const noexcept { return group_; }

    /// Handles a message. A call of run() must follow. `cluster_id` is the sender's `configuration::cluster_id`. Throws
    /// std::system_error if no correct node can have sent the message.
    void receive(const message& received, std::uint64_t cluster_id);

    void receive(node_id node, codec::raft_snapshot part) { receiver_.receive(node, std::move(part)); }

    void receive(node_id node, const codec::raft_snapshot_ack& ack) { sender_.receive(node, ack); }

    /// Fills in the fields of an answer that describe the group.
    void describe(codec::raft_survey& answer) const;

    /// Handles an answer to a survey, or the question of a member without a leader.
    void receive(node_id node, const codec::raft_survey& received);

    /// Reports that messages to and from a node may have been lost, and that the node may have a new directory.
    void reset_peer(node_id node);

    /// Tells a node again that it has lost durable entries, if so. The node may have missed the first message.
    void repeat_doubts(node_id node);

    /// Writes the commit index to the log, and marks it as exact if it is. The next process can then serve stale reads
    /// without a leader. The group must stop before it applies another entry.
    void record_stop();

    /// Does all work that is due. Returns the time at which run() must be called again.
    [[nodiscard]] net::monotonic_time run();

    /// The number of the group's oldest pending record in the shared log; 0 if there is none.
    [[nodiscard]] std::uint64_t awaited_record() const noexcept {
        return writes_.empty() ? 0 : writes_.front().record;
    }

private:
    struct pending_write {
        std::uint64_t record;
        /// The value of output::write; 0 for the record that lifts the group's apply limit.
        std::uint64_t number;
        std::vector<message> messages_after;
    };

    void wake() override { schedule_(); }

    void save_with_all() override { store_.save(true); }

    void found(std::shared_ptr<bootstrap_request> request) override;
    [[nodiscard]] net::task<> run_bootstrap(std::shared_ptr<bootstrap_request> request);

    /// Checks the entries of a message (entry_checks.hpp). Returns false if it has refused a proposal.
    [[nodiscard]] bool screen(const message& received, std::uint64_t cluster_id);
    /// Drops the group's state in memory, and starts it again. Without a directory, a restart of all groups would lose them.
    [[nodiscard]] net::task<> start_empty();
    /// Asks all linked nodes for a leader, if this member may have missed its removal.
    void look_for_leader(net::monotonic_time now);
    /// Writes the commit index to the log if it has advanced, so that the next process notices a contradiction.
    void record_commit();
    /// Revokes the mark of the previous process's record_stop(), once the group has further entries to apply.
    void revoke_exact_commit();
    void perform(output& work);
    void finish_writes();
    void send(std::vector<message>& messages);

    hosted_group& group_;
    shared_log* const log_;
    net::scope& work_;
    const std::function<void()> schedule_;
    snapshot_store store_;
    snapshot_sender sender_;
    snapshot_receiver receiver_;
    bootstrap bootstrap_;
    /// Writes that are not durable yet, oldest first.
    std::deque<pending_write> writes_;
    /// Number of bootstraps in progress. Meanwhile, messages are ignored: they could make this node join another group.
    unsigned bootstraps_ = 0;
    net::monotonic_time replacement_due_;
    /// Each write records the commit index. If no write follows a commit, record_commit() is called at `record_due_`.
    log_index recorded_commit_;
    net::monotonic_time record_due_ = net::no_deadline;
    net::monotonic_time leader_search_due_ = net::no_deadline;
    /// For each linked node that belongs to another group of this name, the time at which that is logged again.
    std::map<std::uint64_t, net::monotonic_time> foreign_log_due_;
    /// The cluster id of the leader that has sent the first entries of the log.
    std::uint64_t fed_by_ = 0;
    bool is_emptying_ = false;
};

} // namespace phoenix::replication::raft
