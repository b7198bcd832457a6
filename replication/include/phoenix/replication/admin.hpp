// The administration of a node and its cluster: links, members, upgrades, repair and health.
//
//   replication::node_admin& admin = node.admin();
//   admin.dial("10.0.0.4:7001");
//   co_await admin.bootstrap();
//   const result<> removed = co_await admin.remove_member(node_id(3));
//   const cluster_lag behind = admin.lag();
//
// node_admin is at the end of this file, after the member list.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

// --- Removals. docs/operating/membership.md describes the checks that precede them.

/// Every removal is for good. The node is *banned*: all others refuse it until it starts with an empty directory, so
/// changes that only it has are lost. Another member takes over its rights, so the node must have stopped.
enum class departure : std::uint8_t {
    /// Refused if a shard would lose its last copy, or a write that a majority of its replicas has confirmed.
    for_good,
    /// Like `for_good`, but accepts such a loss. The reason of the result and a warning in the log name the shards.
    /// It also reopens the shards whose last copy the node has lost (shard_status::lost_with).
    with_loss,
};

enum class removal_mode : std::uint8_t {
    checked,
    /// Skips the checks that the other members have enough memory, and that a majority of them answers. If the voters of
    /// the list are lost, too, it recovers the list. Writes that only the absent members have confirmed may be lost.
    /// It never accepts the loss of a shard.
    forced,
};

// --- The member list.

namespace raft {
class raft_service;
}

namespace detail {
class cluster_identity;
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

    /// The number of the list; 0 until the cluster is founded.
    std::uint64_t number = 0;
    bool is_member = false;
    /// True once leave() has made this node refuse writes.
    bool is_leaving = false;
    /// Sorted by node.
    std::vector<member> members;
    /// The voters and their leader. Both are known only to voters; elsewhere, they are empty and 0.
    std::vector<node_id> voters;
    node_id leader = 0;
    /// The random id that the cluster got when it was founded; 0 until then.
    std::uint64_t cluster_id = 0;
};

/// The member list, on which the nodes agree. Nodes join through any member, leave, and can be removed.
///
///   const auto left = co_await node.admin().members()->leave();
///   left.throw_if_failed();
///
/// A running node that is not in the list serves once it has loaded, and joins by itself. Only then does it count for
/// majorities. docs/operating/membership.md describes the rules. Use the service only on the loop's thread, and only
/// while its node runs.
///
/// A change is `ok` once this node uses a list that contains it; the value is the number of that list, and otherwise 0.
/// After a timeout, the outcome is `unknown` with net::errc::timed_out. A change that the present list forbids is
/// rejected with errc::invalid_request, and one that must wait for other nodes with errc::unavailable.
class member_service final : public service {
public:
    static constexpr net::nanoseconds default_timeout = std::chrono::seconds(10);

    /// Called only by the node: see node_admin::members().
    member_service(net::loop& owner, const node_options& options, detail::cluster_identity& identity,
                   raft::raft_service& groups);
    ~member_service() override;

    /// Waits until the cluster is founded, for up to node_options::bootstrap_delay and then `timeout`. From now on, this
    /// node may found a cluster even if it is alone. node_admin::bootstrap() includes this step.
    [[nodiscard]] net::task<result<std::uint64_t>> bootstrap(net::nanoseconds timeout = default_timeout);

    /// Waits until the list contains this node with its present address. Rejected if the node has left or is banned,
    /// or if the list is full. To wait for the data, too, use node::caught_up().
    [[nodiscard]] net::task<result<std::uint64_t>> until_joined(net::nanoseconds timeout = default_timeout);

    /// Refuses further writes with errc::stopping, hands over this node's data, and takes the node off the list for
    /// good. Shards move to their new holders; placed writes are forwarded, not refused. All other objects must reach
    /// every linked member, and a majority of the other members. If this node keeps data on disk, the same rule applies
    /// to the disks of the other members that keep data on disk. First of all, the node gives up its votes in the
    /// groups that follow the members (raft::group::follow_members); the call is rejected with net::errc::timed_out if
    /// that takes too long.
    ///
    /// Before anything changes, a node with keyspaces asks the members whether its shards fit. It counts the other
    /// departures that are under way. Rejected with errc::memory_full if a member would exceed its memory limit.
    /// Rejected with errc::unavailable if a linked member does not answer in time, or, with a memory limit, if one is
    /// not linked. A node that relays a link between two members first waits until they are linked in another way, or
    /// one of them is removed. It is rejected with the same error if that takes longer than the timeout.
    ///
    /// Rejected if no other member can vote, or if only this one keeps its objects on disk, even if that comes about
    /// during the call; the node then accepts writes again. If the outcome is unknown, the node still refuses writes
    /// and goes on leaving; call again to wait. A node that has left joins again if it restarts with an empty
    /// directory. With its old objects, it is banned. The value is 0 if the members shut the node out before it got the
    /// new list.
    [[nodiscard]] net::task<result<std::uint64_t>> leave(net::nanoseconds timeout = default_timeout);

    /// Takes an unreachable node off the list, so that the others no longer wait for it. It is banned; see
    /// `departure`. If a loss is accepted, the outcome `ok` has a reason that names it.
    ///
    /// The linked members are asked first, and a rejection changes nothing. The errors are:
    /// - errc::invalid_request: `node` is the local node, is linked to a member that has answered, or is unknown to
    ///   this node; or departure::for_good may lose data. The reason names the shards.
    /// - errc::memory_full: the node's shards would take a member over its memory limit.
    /// - errc::unavailable: a linked member has not answered in time, or the linked members are no majority.
    [[nodiscard]] net::task<result<std::uint64_t>> remove(node_id node, departure kind = departure::for_good,
                                                          net::nanoseconds timeout = default_timeout,
                                                          removal_mode mode = removal_mode::checked);

    /// Makes this member the only voter, after a majority of the voters has been lost for good. Rejected if they answer.
    /// The members stay the same. A forced removal includes this step.
    [[nodiscard]] net::task<result<std::uint64_t>> recover(net::nanoseconds timeout = default_timeout);

    [[nodiscard]] members_status status() const;

private:
    class parts;

    /// Serves as a voter of the list.
    [[nodiscard]] net::task<> run() override;

    const std::unique_ptr<parts> parts_;
};

// --- The node's administration.

class node;
struct node_options;

/// The result of node::admin(). It lives as long as the node. Use it only on the loop's thread.
class node_admin {
public:
    node_admin(const node_admin&) = delete;
    node_admin& operator=(const node_admin&) = delete;

    // --- Setup.

    /// Adds a service or a protocol of your own (protocol.hpp), which uses the authenticated links of this node. Nodes
    /// without a protocol skip its frames. Throws errc::invalid_options if node::run() has begun, or if one of the
    /// frame kinds is in use already, or would be refused by peers. The node releases `added` last, so its destructor
    /// must not use the node. The same holds for state machines and handlers.
    void add_service(const std::shared_ptr<service>& added);

    /// Like the function above, but the caller owns `added`, which must outlive the node.
    void add_service(service& added);

    /// The options with which the node was constructed, and its present memory limit.
    [[nodiscard]] const node_options& options() const noexcept;

    /// Changes node_options::memory_max of this node, at any time. Below the present use, the node refuses writes; it
    /// drops no data. The shares in memory_status follow the limit, and smaller buffers keep their sizes. Throws
    /// errc::invalid_options, and then changes nothing.
    void set_memory_max(std::size_t bytes);

    /// Waits until the cluster is founded, and lets this node found one even if it is alone. Then creates the open Raft
    /// groups that no member has. Any number of nodes may call this at any time. Throws errc::unavailable with the reason
    /// if node::run() is not active, if the cluster is not founded in time, or if a member does not confirm that it lacks
    /// a group. `timeout` applies to each step.
    [[nodiscard]] net::task<> bootstrap(net::nanoseconds timeout = replication::default_timeout);

    /// Waits until a node with a new directory, or without one, has the state of its open Raft groups and its votes
    /// again. Await this after node::caught_up(), before the program reports that it is ready. Otherwise, a rolling
    /// replacement can take the next voter away too early. Gives up on a group if no leader adds this node within 15
    /// election timeouts, and on all groups after `timeout`.
    [[nodiscard]] net::task<> until_rejoined(net::nanoseconds timeout = std::chrono::minutes(10));

    // --- Links.

    /// Adds a peer to dial, like node_options::peers, at any time. Returns false if it is dialled already.
    /// Throws net::errc::invalid_endpoint.
    bool dial(const std::string& address);

    /// Stops dialling a peer; an existing link stays up. Returns false if `address` is not dialled.
    bool stop_dialling(std::string_view address);

    /// Calls `callback` whenever a link to a peer comes up or goes down.
    [[nodiscard]] subscription on_peer(std::function<void(const peer_event&)> callback);

    /// Uses other TLS credentials for new links. Within a second, links whose peers they revoke
    /// or no longer trust are closed. After a change of the certificate, the links are opened again, one at a time.
    /// Throws like node_options::validate(), and then changes nothing. Watched files undo this call.
    void replace_credentials(const net::tls_credentials& credentials);

    // --- Members and upgrades.

    /// The member list; never null.
    [[nodiscard]] member_service* members() noexcept;

    /// Like member_service::remove(), but also rejected if the node was already removed. This node must outlive the task.
    [[nodiscard]] net::task<result<>>
    remove_member(node_id node, departure kind = departure::for_good,
                  net::nanoseconds timeout = member_service::default_timeout,
                  removal_mode mode = removal_mode::checked);

    /// Switches the cluster to the new versions of all types, fields and open Raft groups (docs/guides/upgrading.md).
    /// Afterwards, the previous release is refused. Call this on any node, any number of times. The outcome is
    /// - `ok` once all members have converted their data, so that the next release needs no conversion;
    /// - `rejected` if a member lacks a new version (errc::unsupported_type) or does not answer, or if this node is not
    ///   ready;
    /// - `unconfirmed` if the upgrade is finalized, but the conversion takes longer than `timeout`. It goes on by
    ///   itself.
    [[nodiscard]] net::task<result<>> finalize_upgrade(net::nanoseconds timeout = std::chrono::minutes(1));

    // --- Repair.

    /// Compares all objects with those of the linked peers, and repairs differences, without waiting for the next
    /// anti_entropy_options::interval. node_status::convergence shows the result within a few seconds.
    /// This includes the node's copies of shards. Other shards are compared by their replicas, at the next interval.
    void repair_now();

    /// Like repair_now(), but with a single peer. Does nothing and returns false if that peer is not linked.
    /// If objects are repaired, a comparison with all peers follows.
    bool repair_now(node_id peer);

    /// Fetches the objects of a linked peer and joins them, even if the nodes seem to be equal
    /// (docs/internals/repair.md, "Full sync"). First come the ordinary objects. Then comes each shard of a
    /// keyspace, and so of the agents' fields, of which both nodes are replicas or have copies. Other shards are left
    /// out, and so are Raft groups and consensus fields, which their logs keep equal.
    ///
    /// Local changes are kept, and both nodes go on serving. The value counts the objects that have arrived; they stay
    /// joined after a failure, whose outcome is then `unknown`. The first shard that fails ends the call, and is named
    /// in the reason. The errors are errc::not_linked, `busy`, `not_ready`, `incomplete`, `closed` and
    /// `interrupted`. If the task is cancelled, the present transfer goes on, but no other begins. The node must
    /// outlive the task.
    [[nodiscard]] net::task<result<transfer_status>> request_full_sync(node_id peer);

    // --- Health.

    /// Says whom a loading node waits for without a time limit, and what to do about it, as in "it has no data of its
    /// own, and waits for ...". Empty if there is no such obstacle.
    [[nodiscard]] std::string loading_obstacle() const;

    /// True once this node has learned that it was removed for good. It then has no links to other nodes, and stays in
    /// the phase `loading`. Changing an object throws errc::banned. To join again, restart it with an empty directory.
    [[nodiscard]] bool is_banned() const noexcept;

    /// True while a later process runs with this node's id. Changing an object then throws errc::fenced. Give
    /// each process an id of its own.
    [[nodiscard]] bool is_fenced() const noexcept;

    /// True if the heartbeats of a node are overdue. False if it was never linked.
    [[nodiscard]] bool is_suspected(node_id node) const noexcept;

    /// True until enough members have confirmed node::cluster_time(), which can still jump in either direction.
    /// Meanwhile, expired objects are hidden but not deleted, and changing one of them may throw
    /// errc::provisional_time.
    [[nodiscard]] bool is_time_provisional() const noexcept;

    /// Moves node::cluster_time() to the members' wall clocks on all nodes, if it is more than 30 s off, as
    /// check_health() reports. Call it only if those clocks are right. A time that is behind jumps, and objects whose
    /// deadlines it skips expire at once. A time that is ahead runs 5 % slower until it is right, and the reason of the
    /// result says for how long; call again if nodes restart meanwhile.
    ///
    /// Rejected with errc::unavailable unless all members answer, and their wall clocks agree within 2 s. After the
    /// outcome `unknown`, all nodes follow the majority, and the call may be repeated. The node must outlive the task.
    [[nodiscard]] net::task<result<>> correct_time();

    /// Returns a cluster time such that all earlier changes have reached every member; 0 if unknown.
    /// May decrease when a node restarts or returns.
    [[nodiscard]] std::uint64_t stable_time() const noexcept;

    // --- Progress.

    /// Returns the members that are known to have all writes up to `mark`. Copies lost in a restart
    /// do not count, and durable copies count only while their node is linked to this one.
    [[nodiscard]] result<acknowledgements> acknowledged(const write_mark& mark,
                                                        const consistency_level& wanted) const;

    /// True while changes are made faster than the disk can write them. Await node::until_durable() before making more.
    /// Once the backlog exceeds tuning.durability.journal.backlog_bytes_max, all changes are refused until the next
    /// snapshot.
    [[nodiscard]] bool is_disk_behind() const noexcept;

    /// True while a linked peer is further behind this node's writes than slow_peer_options::lag_max allows.
    [[nodiscard]] bool is_throttled() const noexcept;

    /// Returns how far each member is behind this node, in changes and in seconds. This covers the ordinary objects
    /// and this node's copies of shards, but no Raft groups.
    [[nodiscard]] cluster_lag lag() const;

    /// Returns the last `count` writes of this node, newest first.
    [[nodiscard]] std::vector<logged_update> recent_updates(std::size_t count) const;

    /// The metrics of this node (docs/reference/metrics.md), to which you can add your own.
    [[nodiscard]] telemetry::registry& metrics() noexcept;

private:
    friend class node;

    explicit node_admin(node& owner) noexcept : node_(owner) {}

    node& node_;
};

/// Lets phoenix-admin administer a node over its own port, until the subscription ends: health, members, Raft groups,
/// repairs, backups, and the values of objects (docs/operating/admin.md). The tool needs the cluster's secret or an
/// admin certificate. Throws errc::invalid_options if the node does so already. run_daemon() calls this.
subscription serve_administration(node& served);

} // namespace phoenix::replication
