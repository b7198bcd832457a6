// A Raft group, as its users see it.
//
//   const result<raft::receipt> sold = co_await stock.propose(encode(order));
//   if (!sold) { ... sold.outcome, sold.error, sold.reason ... }
//
//   co_await or_throw(stock.catch_up());      // the state machine is up to date: read it before the next co_await
//
// All functions work on every member. Requests are forwarded to the leader, and again to its successor if the leader
// fails. They can be cancelled. If no majority answers, requests end within two election timeouts, with an error that
// names the missing nodes. A node that has just started waits longer, so that it can reach the others first.
//
// A write is always agreed by a majority, so it takes the levels `local` and `majority`, and their durable forms if the
// node has a directory. Other levels, and tokens, throw errc::invalid_options.
//
// A group is a handle that can be copied. Use it only on the loop's thread, and only while its node exists.
#pragma once

#include <phoenix/crdt/byte_stream.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/call_options.hpp>
#include <phoenix/replication/detail/raft/entry.hpp>
#include <phoenix/replication/events.hpp>
#include <phoenix/replication/raft/state_machine.hpp>
#include <phoenix/replication/result.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication::raft {

// --- Members and quorums.

struct member {
    member_id id;
    /// Among the voters with an up-to-date log, those with the highest priority are preferred as leaders.
    std::uint32_t priority = 0;
    /// True for a learner that becomes a voter as soon as it has caught up. It then replaces any voter that has the
    /// same node id.
    bool is_joining = false;

    friend bool operator==(const member&, const member&) = default;
};

/// Inserts a member into a list that is sorted by id, and removes any other member with the same node id.
void place_member(std::vector<member>& in, const member& added);

/// Removes all members on a node from a list.
void remove_node(std::vector<member>& from, node_id node);

/// Returns the first member on a node; null if there is none.
[[nodiscard]] const member* find_node(const std::vector<member>& in, node_id node) noexcept;

/// The members of a group, and its quorums.
///
/// While the voters change, the configuration is joint: a decision then needs a majority of the old voters and a
/// majority of the new ones. Source: D. Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 4.3.
struct configuration {
    static constexpr std::size_t voters_max = 32;
    /// Only its members can use a group, so it has room for all nodes of the member list.
    static constexpr std::size_t learners_max = 256;

    /// A random id chosen when the group is bootstrapped or recovered. It distinguishes groups that have the same name.
    std::uint64_t cluster_id = 0;
    /// Each list is sorted by id.
    std::vector<member> voters;
    /// The voters of the previous configuration while this one is joint; empty otherwise.
    std::vector<member> old_voters;
    /// Members that receive the log, but do not vote. A demoted voter is also in `old_voters` during the change.
    std::vector<member> learners;

    friend bool operator==(const configuration&, const configuration&) = default;

    [[nodiscard]] bool is_joint() const noexcept { return !old_voters.empty(); }

    [[nodiscard]] bool is_voter(const member_id& id) const noexcept {
        return contains(voters, id) || contains(old_voters, id);
    }

    [[nodiscard]] bool has(const member_id& id) const noexcept {
        return is_voter(id) || contains(learners, id);
    }

    /// Returns all members, sorted by id and without duplicates.
    [[nodiscard]] std::vector<member> all() const;

    /// Returns the priority of a member of `voters`; 0 for any other id.
    [[nodiscard]] std::uint32_t priority_of(const member_id& id) const noexcept;

    /// Returns the highest number `n` such that `number_of(id) >= n` for a quorum of the voters.
    template <class NumberOf>
    [[nodiscard]] std::uint64_t reached(NumberOf&& number_of) const {
        const std::uint64_t now = reached_by(voters, number_of);
        return is_joint() ? std::min(now, reached_by(old_voters, number_of)) : now;
    }

    /// Returns true if the voters for which `agrees(id)` is true form a quorum.
    template <class Agrees>
    [[nodiscard]] bool has_quorum(Agrees&& agrees) const {
        return has_majority(voters, agrees) && (!is_joint() || has_majority(old_voters, agrees));
    }

    /// Throws errc::invalid_options with the reason if the configuration is invalid.
    void validate() const;

    /// Returns the joint configuration in which a learner becomes a voter, in place of any other voter on its node.
    [[nodiscard]] configuration promoting(member learner) const;

    void write(crdt::byte_writer& out) const;

    /// Returns this configuration, encoded as the data of a log entry.
    [[nodiscard]] shared_bytes encoded() const;

    /// Reads the result of encoded(). Throws crdt::decode_error.
    [[nodiscard]] static configuration decode(const shared_bytes& from);

    /// Throws crdt::decode_error.
    [[nodiscard]] static configuration read(crdt::byte_reader& in);

private:
    [[nodiscard]] static bool contains(const std::vector<member>& among, const member_id& id) noexcept;

    template <class Agrees>
    [[nodiscard]] static bool has_majority(const std::vector<member>& among, Agrees& agrees) {
        std::size_t count = 0;
        for (const member& each : among) {
            count += agrees(each.id) ? 1 : 0;
        }
        return count > among.size() / 2;
    }

    template <class NumberOf>
    [[nodiscard]] static std::uint64_t reached_by(const std::vector<member>& among, NumberOf& number_of) {
        // An insertion sort, the highest first. For so few numbers, it is cheaper than std::nth_element.
        std::array<std::uint64_t, voters_max> numbers;
        std::size_t count = 0;
        for (const member& each : among) {
            const std::uint64_t number = number_of(each.id);
            std::size_t index = count++;
            for (; index > 0 && numbers[index - 1] < number; --index) {
                numbers[index] = numbers[index - 1];
            }
            numbers[index] = number;
        }
        return count > 0 ? numbers[count / 2] : 0;
    }
};

// --- Status, for operators and for monitoring.

/// The reason for a change of leader. A new leader writes it into the first entry of its term, so all members learn it.
/// The values are part of the wire protocol.
enum class election_cause : std::uint8_t {
    no_leader_known = 0, ///< the candidate has not heard of any leader since it started
    leader_silent = 1,
    connection_lost = 2,
    quorum_lost = 3, ///< the candidate was the leader until too few members answered
    requested = 4,
    leader_stopping = 5,
    disk_stalled = 6,
    priority = 7,
    leader_removed = 8,
    recovery = 9,
    leader_unfit = 10,  ///< the previous leader could no longer apply entries
    entry_skipped = 11, ///< a recovery that skips the earlier entries which cannot be applied
};

/// Returns a clause such as "the previous leader stopped answering".
[[nodiscard]] std::string_view to_string(election_cause cause) noexcept;

enum class replication_state : std::uint8_t {
    probing,     ///< searches for the last common entry, one message at a time
    replicating, ///< sends new entries without waiting for replies
    restoring,   ///< waits until the member has installed a snapshot
    unreliable,  ///< the member has lost durable entries, and is sent nothing more
};

[[nodiscard]] std::string_view to_string(replication_state state) noexcept;

enum class role : std::uint8_t { follower, pre_candidate, candidate, leader };

[[nodiscard]] std::string_view to_string(role value) noexcept;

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

/// The state of a Raft group as one node sees it. Its indexes count the entries of the log from 1, so compare them only
/// with each other, and not with a receipt::index.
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

// --- The group and its requests.

class consensus;
class hosted_group;
struct waiting_operation;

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
    /// the entries, or if the position is from before the group was created or recovered, or lies in its future; in that
    /// case, read the state and start a new watch from there. Throws errc::unavailable if this node has stopped applying
    /// entries, or is no longer a member.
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
    void push(std::vector<std::byte> command, const call_options& options = {});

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
    /// machine cannot keep up, the command is rejected with errc::overloaded (tuning.raft.apply_backlog_max).
    [[nodiscard]] net::task<result<receipt>> propose(std::vector<std::byte> command,
                                                     const call_options& options = {});

    /// Like propose(), but rejects the command if another node leads the group. receipt::leader then names that node,
    /// so that the client can send its commands there.
    [[nodiscard]] net::task<result<receipt>> propose_if_leading(std::vector<std::byte> command,
                                                                const call_options& options = {});

    /// Returns an empty pipeline. Concurrent calls of propose() also share commits, but have no order.
    [[nodiscard]] raft::pipeline pipeline() noexcept { return raft::pipeline(*hosted_); }

    /// Settles a proposal whose outcome is unknown, even if another node made it. Afterwards, the proposal either has
    /// been applied or never will be. The outcome is `unknown` only if the group does not answer in time, or has
    /// forgotten the proposal for good (errc::outcome_expired).
    [[nodiscard]] net::task<result<receipt>> resolve(operation_id which, const call_options& options = {});

    // --- Reading. The state machine is incomplete while a snapshot is being restored, so read it only right after
    // catch_up(), or after a committed proposal.

    /// Prepares a linearizable read: waits until this node's state contains everything that was committed on any node
    /// before the call. Otherwise, the result is `rejected` with errc::unavailable, and the state must not be read.
    ///
    /// At the level `local`, the state may be arbitrarily stale. The call then waits until this node has had the data
    /// once, and its state is no older than its disk. That takes a leader only after a crash, and only if the log has
    /// ended with commands that are not known to be committed (docs/guides/raft.md). The task throws
    /// errc::invalid_options for any level but `local` and `majority`.
    [[nodiscard]] net::task<result<>> catch_up(const call_options& options = {});

    /// True if catch_up() at the level `local` would not wait.
    [[nodiscard]] bool is_readable() const noexcept;

    /// The command::index of the last entry that this node has applied; 0 while it has no complete state.
    [[nodiscard]] log_index applied() const noexcept;

    /// Returns a watch that begins at index `from` of the log. 1 stands for the first entry of the group.
    [[nodiscard]] raft::watch watch(log_index from);

    // --- Administration. These functions throw errc::invalid_request if they are refused, and errc::unavailable if
    // they do not complete in time. A change that has timed out may still complete.

    /// Creates the group, with this node as its only member. First waits, for at most `timeout`, until all of the
    /// node's peers and members are linked, and have confirmed that they do not have the group. Refused if any node has
    /// it. If several nodes call this at once, one succeeds. Most programs use node_options::bootstrap_expect or
    /// node_admin::bootstrap().
    [[nodiscard]] net::task<> bootstrap(net::nanoseconds timeout = default_timeout);

    /// Like bootstrap(), but asks no other node. The caller must know that no other group of this name can still
    /// commit.
    [[nodiscard]] net::task<> force_bootstrap();

    /// Makes the leader add all members of the cluster, let up to `voters_max` of them vote, and remove former members
    /// from the group. It undoes manual changes that contradict this. The default is hosting_options::voters_max;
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

    /// Deletes this node's data of the group, so that the node can bootstrap or join another group of the same name.
    /// The node forgets its votes, so use this only if its present group is given up for good. The node's other groups
    /// keep their data, but restart, which ends their pending requests. Refused if the service has no directory.
    [[nodiscard]] net::task<> discard(net::nanoseconds timeout = default_timeout);

    /// Names the valid one of the groups of this name by its `configuration::cluster_id`; 0 names none. If this node
    /// belongs to another group, it does a discard() as soon as the leader of the valid one adds it. Not kept on disk.
    void prefer_cluster_id(std::uint64_t cluster_id) noexcept;

    // --- Inspection.

    [[nodiscard]] group_status status() const;

    /// Calls `callback` with the present status, and then with each change, in order. Callbacks run like those of
    /// objects (docs/guides/events.md), and may use the node. A leader that is cut off learns late that it has a
    /// successor, so this is no lock: use kv::with_lock() to protect a resource.
    [[nodiscard]] subscription on_leader(leader_callback callback) const;

    /// True if this node keeps its groups on disk. The node then applies an entry only once it is on disk.
    [[nodiscard]] bool is_durable() const noexcept;

    /// This member's instance of the Raft algorithm, for tests and diagnostics. Null unless the service is running.
    [[nodiscard]] const consensus* core() const noexcept;

private:
    friend class kv;

    hosted_group* hosted_;
};

} // namespace phoenix::replication::raft
