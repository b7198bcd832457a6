// A Raft group, as its users see it.
//
//   const result<raft::receipt> sold = co_await stock.propose(encode(order));
//   if (!sold) { ... sold.outcome, sold.error, sold.reason ... }
//
//   co_await or_throw(stock.catch_up());          // then read the state machine before the next co_await: it is up to date
//
// All functions work on every member. Requests are forwarded to the leader, and again to its successor if the leader
// fails. They can be cancelled. If no majority answers, requests end within two election timeouts, with an error that
// names the missing nodes. A node that has just started waits longer, so that it can reach the others first.
//
// A group is a handle that can be copied. Use it only on the loop's thread, and only while its node exists.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/raft/group_status.hpp>
#include <phoenix/replication/raft/ids.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/subscription.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <vector>

namespace phoenix::replication::raft {

class consensus;
class hosted_group;
struct waiting_operation;

inline constexpr net::nanoseconds default_timeout = std::chrono::seconds(5);

/// The size of the largest command, in bytes.
inline constexpr std::size_t command_bytes_max = 512UL * 1024;

/// Identifies a proposal. Any node of the group can use this id to find out whether the proposal was applied.
struct operation_id {
    /// The session of the process that made the proposal.
    std::uint64_t session = 0;
    std::uint64_t number = 0;

    friend auto operator<=>(const operation_id&, const operation_id&) = default;
};

/// The value in the result of a proposal.
struct receipt {
    /// The index of the command in the log, if it was committed.
    log_index index = {};
    /// The return value of state_machine::apply(), if the command was committed.
    std::vector<std::byte> reply = {};
    /// The argument for group::resolve(), if the outcome is unknown.
    operation_id id = {};
    /// With errc::not_leader: the node that leads the group; 0 if none is known.
    node_id leader = {};
};

/// A copy of an applied command.
struct change {
    log_index index;
    std::chrono::microseconds time{0};
    std::vector<std::byte> data;
};

/// The commands that a Raft group has applied, in order and exactly once each, even across leader changes.
///
///   co_await or_throw(stock.catch_up());                   // then read the state
///   raft::watch changes = stock.watch(stock.applied().next());
///   for (;;) { const raft::change next = co_await changes.next(); ... }
///
/// Indexes are the same on all nodes. So a client whose node has failed can connect to another node, and continue from
/// the last index that it received. A watch must not outlive its node.
class watch {
public:
    watch(hosted_group& of, log_index from) noexcept : group_(&of), next_(from) {}

    /// The index at which next() resumes.
    [[nodiscard]] log_index position() const noexcept { return next_; }

    /// Waits for the next command. A cancelled wait skips nothing. Throws errc::compacted if a snapshot has replaced
    /// the entries; in that case, read the state and start a new watch from there. Throws errc::unavailable if this
    /// node has stopped applying entries, or is no longer a member.
    [[nodiscard]] net::task<change> next();

private:
    hosted_group* group_;
    log_index next_;
};

/// Commands that share commits, and are applied in the order of push(), even across leader changes.
///
///   raft::pipeline orders = stock.pipeline();
///   for (const order& each : basket) { orders.push(encode(each)); }
///   while (!orders.empty()) { const result<raft::receipt> sold = co_await orders.next(); ... }
///
/// Each command has an outcome of its own, as with group::propose(), and a failure does not stop the later commands.
/// No command is applied after a later one, not even if its outcome is unknown. Destroying a pipeline cancels its
/// commands, which may still be applied. A pipeline must not outlive its node.
class pipeline {
public:
    explicit pipeline(hosted_group& of) noexcept;
    /// Precondition: no task of next() exists.
    pipeline(pipeline&& other) noexcept;
    pipeline& operator=(pipeline&&) = delete;
    ~pipeline();

    /// Proposes a command without waiting. The pipeline keeps it until next() has returned its result, so limit size().
    void push(std::vector<std::byte> command, net::nanoseconds timeout = default_timeout);

    /// Waits for the result of the oldest command, but not beyond its timeout, which counts from push(). A cancelled
    /// wait skips nothing. Precondition: !empty(), and no other call is waiting.
    [[nodiscard]] net::task<result<receipt>> next();

    /// The number of results that next() has yet to return.
    [[nodiscard]] std::size_t size() const noexcept;

    [[nodiscard]] bool empty() const noexcept { return size() == 0; }

private:
    hosted_group* group_;
    std::list<waiting_operation> operations_;
    /// The number of the operation that the next command must follow; 0 if there is none.
    std::uint64_t last_ = 0;
};

/// The leader of a group, as one node knows it.
struct leader_status {
    /// Empty while this node knows no leader.
    std::optional<node_id> leader = {};
    raft::term term = {};
    /// True if this node is the leader.
    bool is_leader = false;

    friend bool operator==(const leader_status&, const leader_status&) = default;
};

using leader_callback = std::function<void(const leader_status&)>;

enum class member_kind : std::uint8_t {
    voter,
    learner, ///< has the state and serves clients, but neither votes nor counts towards a majority
};

class group {
public:
    explicit group(hosted_group& hosted) noexcept : hosted_(&hosted) {}

    // --- Writing.

    /// Proposes a command, and waits until this node has applied it. The command is applied at most once, even if the
    /// leader fails meanwhile. A cancelled command may still be applied. A command that fails
    /// state_machine::validate() is rejected with errc::invalid_request, and one that is too large with
    /// `limit_exceeded`. An `ok` command is durable on a quorum. Without an answer, the error is errc::unavailable or
    /// net::errc::timed_out, and the outcome is `rejected` or `unknown`; resolve() settles the latter. If the state
    /// machine cannot keep up, the command is rejected with errc::overloaded (service_options::apply_backlog_max).
    [[nodiscard]] net::task<result<receipt>> propose(std::vector<std::byte> command,
                                                     net::nanoseconds timeout = default_timeout);

    /// Like propose(), but rejects the command if another node leads the group. receipt::leader then names that node,
    /// so that the client can send its commands there.
    [[nodiscard]] net::task<result<receipt>> propose_if_leading(std::vector<std::byte> command,
                                                                net::nanoseconds timeout = default_timeout);

    /// Returns an empty pipeline. Concurrent calls of propose() also share commits, but have no order.
    [[nodiscard]] raft::pipeline pipeline() noexcept { return raft::pipeline(*hosted_); }

    /// Settles a proposal whose outcome is unknown, even if another node made it. Afterwards, the proposal either has
    /// been applied or never will be. The outcome is `unknown` only if the group does not answer in time, or has
    /// forgotten the proposal for good (errc::outcome_expired).
    [[nodiscard]] net::task<result<receipt>> resolve(operation_id which,
                                                     net::nanoseconds timeout = default_timeout);

    // --- Reading. The state machine is incomplete while a snapshot is being restored, so read it only right after one
    // of the next two calls, or after a committed proposal.

    /// Prepares a linearizable read: waits until this node's state contains everything that was committed on any node
    /// before the call. Otherwise, the result is `rejected` with errc::unavailable, and the state must not be read.
    [[nodiscard]] net::task<result<>> catch_up(net::nanoseconds timeout = default_timeout);

    /// Prepares a local read, which needs no other node but may be arbitrarily stale. Waits only while this node is
    /// starting or restoring a snapshot. Throws errc::unavailable with the reason.
    [[nodiscard]] net::task<> allow_stale_read(net::nanoseconds timeout = default_timeout);

    /// True if allow_stale_read() would not wait.
    [[nodiscard]] bool is_readable() const noexcept;

    /// The index of the last entry that this node has applied.
    [[nodiscard]] log_index applied() const noexcept;

    /// Returns a watch that begins at index `from` of the log. The first index of a group is 1.
    [[nodiscard]] raft::watch watch(log_index from);

    // --- Administration. These functions throw errc::invalid_request if they are refused, and errc::unavailable if
    // they do not complete in time. A change that has timed out may still complete.

    /// Creates the group, with this node as its only member. First waits, for at most `timeout`, until all of the
    /// node's peers and members are linked, and have confirmed that they do not have the group. Refused if any node has
    /// it. If several nodes call this at once, one succeeds. Most programs use node_options::bootstrap_expect or
    /// node::bootstrap().
    [[nodiscard]] net::task<> bootstrap(net::nanoseconds timeout = default_timeout);

    /// Like bootstrap(), but asks no other node. The caller must know that no other group of this name can still
    /// commit.
    [[nodiscard]] net::task<> force_bootstrap();

    /// Makes the leader add all members of the cluster, let up to `voters_max` of them vote, and remove former members
    /// (member_plan.hpp). It undoes manual changes that contradict this. The default is service_options::voters_max;
    /// 0 leaves the members to add_member() and remove_member(). Call this on all nodes, right after
    /// node::open_group().
    void follow_members(std::size_t voters_max) noexcept;

    [[nodiscard]] bool follows_members() const noexcept;

    /// Adds a node, or changes its kind or priority. A new voter first receives the state as a learner. Among the
    /// voters with an up-to-date log, one with the highest priority becomes the leader.
    [[nodiscard]] net::task<> add_member(node_id node, member_kind kind = member_kind::voter,
                                         std::uint32_t priority = 0,
                                         net::nanoseconds timeout = default_timeout);

    /// Removes a node. Refused if the node is the last voter, or if too few of the remaining voters answer.
    [[nodiscard]] net::task<> remove_member(node_id node, net::nanoseconds timeout = default_timeout);

    /// Makes a voter the leader.
    [[nodiscard]] net::task<> transfer(node_id node, net::nanoseconds timeout = default_timeout);

    /// Lets this node continue alone after a majority of the voters has been lost for good. Any command that is missing
    /// from this node's log is discarded, so do this on the survivor with the highest `group_status::last_term`; break
    /// ties by the highest `last`. Refused while this node can reach a majority. Add other nodes afterwards; former
    /// members first need discard(), or empty directories.
    ///
    /// Also recovers a group whose members cannot apply an entry; call it on the leader in that case. The node skips
    /// and logs each entry of its present log that fails, and applies the others.
    void recover();

    /// Deletes this node's data of the group, so that the node can found or join another group of the same name. The
    /// node forgets its votes, so use this only if its present group is given up for good. The node's other groups
    /// keep their data, but restart, which ends their pending requests. Refused if the service has no directory.
    [[nodiscard]] net::task<> discard(net::nanoseconds timeout = default_timeout);

    /// Names the valid one among the groups of this name, by its `configuration::founding`; 0 names none. If this node
    /// belongs to another group, it does a discard() as soon as the leader of the valid one adds it. Not kept on disk.
    void prefer_cluster_id(std::uint64_t cluster_id) noexcept;

    // --- Inspection.

    [[nodiscard]] group_status status() const;

    /// Calls `callback` with the present status, and then with each change, in order. Callbacks run like those of
    /// objects (docs/guides/events.md), and may use the node. A leader that is cut off learns late that it has a
    /// successor, so this is no lock: use the term as a fencing number.
    [[nodiscard]] subscription on_leader(leader_callback callback) const;

    /// True if this node keeps its groups on disk. The node then applies an entry only once it is on disk.
    [[nodiscard]] bool is_durable() const noexcept;

    /// This member's instance of the Raft algorithm, for tests and diagnostics. Null unless the service is running.
    [[nodiscard]] const consensus* core() const noexcept;

private:
    hosted_group* hosted_;
};

} // namespace phoenix::replication::raft
