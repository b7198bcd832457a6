// Turns the reports of the members into the verdict on a cluster. The function is pure.
//
//   const cluster_health health = judge_health(asked, reports);
//
// The reports are the only evidence: a node that has not answered counts towards no majority. The structs are the
// replies of the method `phoenix.health`, so only append members. All lists of nodes are ascending.
#pragma once

#include <phoenix/replication/health.hpp>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// A member, as the reporting node sees it.
struct member_report {
    static constexpr bool is_memberwise = true;

    node_id node = 0;
    std::string address = {};
    /// See member_list::electorate().
    bool is_elector = true;
    /// True if there is no link, although the reporting node dials the member, or has cut it off.
    bool lacks_link = false;
    /// True if the member has said that it stops, or if its machine refuses connections. So it is not just cut off.
    bool has_ended = false;
    /// The reason why there is no link; empty if there is one, or if the reason is unknown.
    std::string absence = {};
};

struct link_report {
    static constexpr bool is_memberwise = true;

    node_id peer = 0;
    net::nanoseconds lag{0};
    std::uint64_t lag_changes = 0;
    agreement roots = agreement::unknown;
    /// The time since `roots` has changed.
    net::nanoseconds roots_age{0};
};

struct group_report {
    static constexpr bool is_memberwise = true;

    std::string name = {};
    node_id leader = 0;
    std::uint64_t term = 0;
    std::uint64_t last_entry = 0;
    std::vector<node_id> voters = {};
    std::vector<node_id> old_voters = {};
    /// True if the group runs, and lists the reporting node with its present directory as a voter.
    bool can_vote = false;
    /// On the leader: the followers that are far behind.
    std::vector<node_id> behind = {};
    /// See raft::group_status.
    std::string failure = {};
    std::string alarm = {};
    /// True if the group runs, and the reporting node is neither a voter nor a learner.
    bool is_outside = false;
};

struct shard_report {
    static constexpr bool is_memberwise = true;

    shard_role role = shard_role::none;
    std::vector<node_id> replicas = {};
    node_id lost_with = 0;
};

/// Consecutive shards of a keyspace.
struct keyspace_report {
    static constexpr bool is_memberwise = true;

    std::string name = {};
    std::uint32_t factor = 0;
    std::uint32_t first_shard = 0;
    std::vector<shard_report> shards = {};
    bool is_cache = false;
};

/// A report travels in pages. Those after the first have only `groups`, `keyspaces` and `has_more`.
struct health_report {
    static constexpr bool is_memberwise = true;

    std::string cluster = {};
    std::string address = {};
    std::string zone = {};
    node_phase phase = node_phase::open;
    /// The reason why the node is loading, if it is known.
    std::string loading_obstacle = {};
    bool is_fenced = false;
    /// True while request_stop() runs, and for some time after it has agreed.
    bool claims_stop = false;
    std::uint64_t memory_used = 0;
    std::uint64_t memory_max = 0;
    disk_health disk = disk_health::none;
    /// See member_list::number() and membership::knows_members().
    std::uint64_t list_number = 0;
    bool knows_members = true;
    /// Includes the reporting node if it is a member.
    std::vector<member_report> members = {};
    std::vector<link_report> links = {};
    /// A dialled address at which no node has ever answered, with the failure; empty if there is none.
    std::string unanswered = {};
    std::vector<group_report> groups = {};
    std::vector<keyspace_report> keyspaces = {};
    bool has_more = false;
    /// False if all types have durability::memory. Their writes go on while the disk is full.
    bool needs_disk = true;
};

/// By the node that has answered.
using health_reports = std::map<node_id, health_report>;

/// Precondition: `reports` has the report of `asked`.
[[nodiscard]] cluster_health judge_health(node_id asked, const health_reports& reports);

} // namespace phoenix::replication::detail
