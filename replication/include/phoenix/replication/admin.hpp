// The administration of a cluster's members.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/result.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication {

// The ways to take a node off the member list. docs/operating/membership.md describes the checks that precede them.

/// Says whether a removed node may return. docs/internals/garbage-collection.md explains the folding of counters.
enum class departure : std::uint8_t {
    /// If the node returns, none of its changes are lost. Counters are not folded while it is away, and
    /// rights of bounded counters are not taken over.
    for_now,
    /// The node is *banned*: all others refuse it until it starts with an empty directory, so changes that only it has
    /// are lost. Folding resumes. Another member takes over its rights, so the node must have stopped. Refused if a
    /// shard would lose its last copy, or a write that a majority of its replicas has confirmed.
    for_good,
    /// Like `for_good`, but accepts such a loss. The reason of the result and a warning in the log name the shards.
    with_loss,
};

enum class removal_mode : std::uint8_t {
    checked,
    /// Skips the checks that the other members have enough memory, and that a majority of them answers. It never
    /// accepts a loss, and a Raft-managed list still needs a majority of its voters.
    forced,
};

// A member list on which the nodes agree. Nodes join through any member, leave, and can be removed.
//
//   options.raft_members = {.address = "10.0.0.1:7001"};    // options.peers: the address of any member
//   options.bootstrap_expect = 3;                           // or call node.bootstrap() on the first node
//   replication::node node(loop, types, options);
//   const auto left = co_await node.members()->leave();
//   left.throw_if_failed();
//
// A running node that is not in the list joins by itself, and is loading until it has joined.
// docs/operating/membership.md describes the rules. Use the service only on the loop's thread, and only while its node
// runs.

namespace raft {
class raft_service;
}

/// The member list, as one node sees it. node_status::gc names the member that blocks garbage collection.
struct members_status {
    struct member {
        node_id node = 0;
        std::string address;
        /// True if the node has a disk for the Raft group.
        bool can_vote = false;
        /// The number of the list that the member uses; empty if it is not linked to this node.
        std::optional<std::uint64_t> list;
    };

    /// The number of the list; 0 if this node has none yet.
    std::uint64_t number = 0;
    bool is_member = false;
    /// True once leave() has made this node refuse writes.
    bool is_leaving = false;
    /// Sorted by node.
    std::vector<member> members;
    /// The voters and their leader. Both are known only to voters; elsewhere, they are empty and 0.
    std::vector<node_id> voters;
    node_id leader = 0;
};

/// A change is `ok` once this node uses a list that contains it; the value is the number of that list, and otherwise 0.
/// After a timeout, the outcome is `unknown` with net::errc::timed_out. A change that the present list forbids is
/// rejected with errc::invalid_request, and one that must wait for other nodes with errc::unavailable.
class member_service final : public service {
public:
    static constexpr net::nanoseconds default_timeout = std::chrono::seconds(10);

    /// Called only by the node: see node::members().
    member_service(net::loop& owner, const member_options& options, raft::raft_service& groups);
    ~member_service() override;

    /// Creates the first list from this node's present members. Rejected if this node cannot vote, or if there is a
    /// list already. Also rejected unless all members and dialled peers are linked to this node and have a
    /// member_service. Of the members that can vote, only the one with the lowest id may found the list. Waits until
    /// node_options::bootstrap_delay has passed since node::run() began; the timeout begins then.
    /// With `bootstrap_expect`, only waits for the list. node::bootstrap() includes this step.
    [[nodiscard]] net::task<result<std::uint64_t>> bootstrap(net::nanoseconds timeout = default_timeout);

    /// Waits until the list contains this node with its present address. Rejected if the node has left or is banned,
    /// or if the list is full. To wait for the data, too, use node::caught_up().
    [[nodiscard]] net::task<result<std::uint64_t>> until_joined(net::nanoseconds timeout = default_timeout);

    /// Refuses further writes with errc::stopping, hands over this node's data, and takes the node off the list for
    /// good. Shards move to their new holders; placed writes are forwarded, not refused. All other objects must reach
    /// every linked member, and a majority of the other members. If this node keeps data on disk, the same rule applies
    /// to the disks of the other members that keep data on disk. If there is no such member, the node leaves only
    /// departure::for_now, and the reason has a warning. First of all, the node gives up its votes in the groups that
    /// follow the members (raft::group::follow_members); the call is rejected if that fails.
    ///
    /// Before anything changes, a node with keyspaces asks the members whether its shards fit. It counts the other
    /// departures that are under way. Rejected with errc::memory_full if a member would exceed its memory limit. Rejected
    /// with errc::unavailable if a linked member does not answer in time, or, with a memory limit, if one is not linked.
    ///
    /// Rejected if no other member can vote, even if the last one leaves during the call; the node then accepts writes
    /// again. If the outcome is unknown, the node still refuses writes and goes on leaving; call again to wait. A
    /// restarted node joins again.
    [[nodiscard]] net::task<result<std::uint64_t>> leave(net::nanoseconds timeout = default_timeout);

    /// Takes an unreachable node off the list, so that the others no longer wait for it. `kind` says whether it may
    /// return; a node that was removed for now can be removed for good later. If data depends on the node, the outcome
    /// `ok` has a reason that names it.
    ///
    /// The linked members are asked first, and a rejection changes nothing. The errors are:
    /// - errc::invalid_request: `node` is the local node, is linked to a member that has answered, or was never a member;
    ///   or departure::for_good may lose data. The reason names the shards.
    /// - errc::memory_full: the node's shards would take a member over its memory limit.
    /// - errc::unavailable: a linked member has not answered in time.
    [[nodiscard]] net::task<result<std::uint64_t>> remove(node_id node, departure kind = departure::for_now,
                                                          net::nanoseconds timeout = default_timeout,
                                                          removal_mode mode = removal_mode::checked);

    /// Makes this voter the only one, after a majority of the voters has been lost for good; see
    /// raft::group::recover(). The members stay the same, so remove() the lost ones afterwards.
    [[nodiscard]] net::task<result<std::uint64_t>> recover(net::nanoseconds timeout = default_timeout);

    [[nodiscard]] members_status status() const;

private:
    class parts;

    [[nodiscard]] std::vector<protocol*> protocols() override;

    /// Reads the list from disk. Then saves new lists and serves as a voter. Throws the errors of net::file if the list
    /// cannot be read, and errc::invalid_options if this node is an initial member that cannot vote.
    [[nodiscard]] net::task<> run() override;

    const std::unique_ptr<parts> parts_;
};

} // namespace phoenix::replication
