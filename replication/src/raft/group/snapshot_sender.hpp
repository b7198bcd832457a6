// Sends a group's snapshot to a member if the leader's log no longer has the entries that the member needs.
//
// The receiver answers each record with the number of bytes it holds, including any from an earlier transfer. The
// sender skips these bytes. It waits for answers as long as the link is up: a slow disk is no reason to start over.
#pragma once

#include <phoenix/codec/detail/generated/raft.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/event.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "raft/group/hosted_group.hpp"
#include "raft/group/snapshot_store.hpp"

#include <cstdint>
#include <deque>
#include <list>

namespace phoenix::replication::raft {

class snapshot_sender {
public:
    /// All arguments must outlive the sender, which must outlive its tasks in `work`.
    snapshot_sender(hosted_group& group, snapshot_store& store, net::scope& work) noexcept
        : group_(group), store_(store), work_(work) {}

    void begin(const snapshot_task& task);

    void receive(node_id node, const codec::raft_snapshot_ack& ack);

    /// Ends the transfers to a node.
    void reset_peer(node_id node);

private:
    struct transfer {
        explicit transfer(const snapshot_task& its_task) noexcept : task(its_task) {}

        const snapshot_task task;
        /// The receiver has all bytes before this position.
        std::uint64_t acknowledged = 0;
        /// The end offset of each unanswered record.
        std::deque<std::uint64_t> in_flight;
        /// True if the receiver has refused a record, or needs no more.
        bool is_over = false;
        bool is_lost = false;
        net::event changed;
    };

    [[nodiscard]] net::task<> run(std::list<transfer>::iterator own);
    [[nodiscard]] net::task<> send_records(transfer* to);
    /// Waits until at most `count` records are unanswered. Returns false if the transfer is no longer wanted.
    [[nodiscard]] net::task<bool> until_in_flight(transfer* to, std::size_t count);

    hosted_group& group_;
    snapshot_store& store_;
    net::scope& work_;
    std::list<transfer> transfers_;
};

} // namespace phoenix::replication::raft
