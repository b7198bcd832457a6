// One verdict on a whole cluster: its members, links, Raft groups, shards, disks, memory and clocks.
//
//   const cluster_health health = co_await check_health(node);
//   std::cout << to_string(health);                   // "degraded: node 3 is down (connection_lost)", and the details
//
//   const result<> allowed = co_await request_stop(node);       // before a planned restart
//
// The node asks the linked members for their reports, and names the others as absent. Nothing is sent unless
// somebody asks. A report has outcomes, not predictions: the error that a write would get, the time for which records have
// waited for the disk, and the result of a test in each Raft group. Call the functions on the loop's thread. The node must outlive their tasks.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/result.hpp>
#include <phoenix/replication/status.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace phoenix::replication {

class node;

enum class health_level : std::uint8_t {
    ok,
    degraded, ///< something is wrong or unknown, but no requests are known to fail
    down, ///< a node refuses writes or its disk hangs, a Raft group does not commit, or a shard has no copy
};

enum class health_area : std::uint8_t { members, links, raft, shards, disks, memory, clocks };

/// See durability_status. A disk that has failed counts as `full`. It is `behind` if a record of the objects or of Raft has
/// been waiting for it for more than 2 s, and `lost` if the directory of the objects was deleted, replaced or unmounted.
enum class disk_health : std::uint8_t { none, ok, behind, full, damaged, lost };

struct cluster_health {
    struct problem {
        health_level level = health_level::degraded;
        health_area area = health_area::members;
        /// The first node that the problem concerns; 0 if there is none.
        node_id node = 0;
        std::string text = {};
    };

    /// A link that is up, with the backlog of the peer (lag_status) and the comparison of the Merkle roots.
    struct link {
        node_id peer = 0;
        net::nanoseconds lag{0};
        std::uint64_t lag_changes = 0;
        agreement roots = agreement::unknown;
        /// The member that carries the link; 0 for a direct link.
        node_id relay = 0;
    };

    struct member {
        node_id id = 0;
        /// Empty if it is unknown.
        std::string address = {};
        /// The reason why the member should not stop now; empty if it may. See request_stop().
        std::string stop_obstacle = {};
        /// If false, the fields below are unknown.
        bool has_answered = false;
        std::string zone = {};
        node_phase phase = node_phase::loading;
        /// In bytes. Without a limit, `memory_max` is 0, and `memory_used` counts only the objects.
        std::uint64_t memory_used = 0;
        std::uint64_t memory_max = 0;
        disk_health disk = disk_health::none;
        std::vector<link> links = {};

        [[nodiscard]] bool may_stop() const noexcept { return stop_obstacle.empty(); }
    };

    struct group {
        std::string name = {};
        /// 0 if no leader has answered.
        node_id leader = 0;
        std::uint64_t term = 0;
        std::vector<node_id> voters = {};
        /// The voters that have answered, and have passed the test: they have applied a new entry from their own disks.
        std::vector<node_id> up = {};
    };

    struct shard {
        std::vector<node_id> replicas = {};
        /// The replicas that have answered, and count towards consistency levels.
        std::vector<node_id> serving = {};
    };

    struct keyspace {
        std::string name = {};
        std::uint32_t factor = 0;
        std::vector<shard> shards = {};
    };

    std::string cluster = {};
    /// The node from which the cluster is seen.
    node_id asked = 0;
    /// The worst level of the problems.
    health_level level = health_level::ok;
    /// One sentence: the first problem and the outage that follows it, or that all is well.
    std::string summary = {};
    /// The number of further nodes, whichever they are, that can fail before a Raft group, a shard or the members lose
    /// their majority. A healthy cluster of one or two nodes has 0. With relayed links, this is a lower bound.
    std::size_t tolerated_failures = 0;
    /// Causes, such as a dead member or a full disk, come before their consequences.
    std::vector<problem> problems = {};
    /// Members are sorted by id, the others by name. Groups that have not been created are left out.
    std::vector<member> members = {};
    std::vector<group> groups = {};
    std::vector<keyspace> keyspaces = {};
    /// As the asked node sees them. They have no part in the verdict.
    guest_counts guests = {};
};

/// Gathers the members' reports, and judges them. A member that has not answered within `timeout` is a problem, and
/// counts towards no majority. The members have half of that time for their tests. Throws only if the task is cancelled.
[[nodiscard]] net::task<cluster_health> check_health(node& asked,
                                                     net::nanoseconds timeout = std::chrono::seconds(2));

/// Asks whether this node may stop now; it does not stop the node. The result is `rejected`, with errc::unavailable and
/// the reason, if that would take away a majority or a last copy, and waiting could help. So the majority of a pair, or
/// one that is lost already, is no obstacle. Unless it is the only member, a node without a disk cannot stop with the
/// only copy of a shard: it must leave. The only possible relay between two members cannot stop either.
///
/// The stop is also refused while a write that this node had at the call is neither on its own disk, nor at a peer that
/// stays. Its own disk is enough, since the write returns with the node. The call takes at most twice the timeout.
///
/// From the call until 30 s after an `ok`, the other nodes count this one as stopping. Of two nodes that cannot both be
/// spared, at most one gets `ok`. Both may be rejected, so retry after a random pause.
[[nodiscard]] net::task<result<>> request_stop(node& asked,
                                               net::nanoseconds timeout = std::chrono::seconds(2));

/// Call this once node::run() has ended after a stop. The result is `unconfirmed`, with errc::not_durable, if the node had
/// writes that are neither on its disk, nor known to be at a peer that goes on. Data that is meant to vanish does not
/// count: that of caches, of a cluster of one node without a disk, and of a cluster without disks that stops as a
/// whole. For a guest, also one that was removed, the question is whether a majority has confirmed its own writes.
[[nodiscard]] result<> stop_result(node& stopped);

/// Each of these returns the enumerator's name.
[[nodiscard]] std::string_view to_string(health_level level) noexcept;
[[nodiscard]] std::string_view to_string(health_area area) noexcept;
[[nodiscard]] std::string_view to_string(disk_health disk) noexcept;

/// Returns lines of text. The first is the level, a colon and the summary.
[[nodiscard]] std::string to_string(const cluster_health& health);

/// Returns one JSON object (docs/operating/monitoring.md).
[[nodiscard]] std::string to_json(const cluster_health& health);

} // namespace phoenix::replication
