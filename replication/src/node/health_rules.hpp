// Turns the reports of the members into the verdict on a cluster. The function is pure.
//
//   const cluster_health health = judge_health(asked, reports);
//
// The reports are the only evidence: a node that has not answered counts towards no majority. The structs are the
// replies of the method `phoenix.health`, so only append members. All lists of nodes are ascending.
#pragma once

#include <phoenix/replication/health.hpp>

#include <chrono>
#include <cstdint>
#include <expected>
#include <map>
#include <string>
#include <vector>

namespace phoenix::replication::detail {

/// A problem that the reporting node has found in itself. The text follows "node 3 ".
struct problem_report {
    static constexpr bool is_memberwise = true;

    health_level level = health_level::degraded;
    health_area area = health_area::members;
    std::string text = {};
};

/// A member, as the reporting node sees it.
struct member_report {
    static constexpr bool is_memberwise = true;

    node_id node = 0;
    std::string address = {};
    /// False for a known node that is not on the member list.
    bool is_elector = true;
    /// True if the member has said that it stops, or if its machine refuses connections. So it is not just cut off.
    bool has_ended = false;
    /// The reason why there is no link; empty if there is one, or if the reason is unknown.
    std::string absence = {};
};

struct link_report {
    static constexpr bool is_memberwise = true;

    node_id peer = 0;
    /// See link_status::relay.
    node_id relay = 0;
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
    /// The reason why the group has failed its test on the reporting node; empty if it has passed.
    std::string obstacle = {};
    /// True if the failure is lasting, or if it has hit requests lately.
    bool fails_requests = false;
    /// See raft::group_status.
    std::string alarm = {};
    /// True if the reporting node may have data of the group that it cannot read. So the group is not simply a new one.
    bool may_hide_data = false;
    /// True if the group is one of the program, and the reporting node has no disk for it.
    bool is_in_memory = false;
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

/// A report travels in pages. The first one comes at once, so that a node can ask its peers during its own
/// tests. The later ones have only the members from `has_undelivered_writes` on.
struct health_report {
    static constexpr bool is_memberwise = true;

    std::string cluster = {};
    std::string address = {};
    std::string zone = {};
    node_phase phase = node_phase::open;
    std::vector<problem_report> problems = {};
    /// True while request_stop() runs, and for some time after it has agreed.
    bool claims_stop = false;
    std::uint64_t memory_used = 0;
    std::uint64_t memory_max = 0;
    disk_health disk = disk_health::none;
    /// See member_list::number().
    std::uint64_t list_number = 0;
    /// Includes the reporting node if it is a member.
    std::vector<member_report> members = {};
    std::vector<link_report> links = {};
    /// A dialled address at which no node has ever answered, with the failure; empty if there is none.
    std::string unanswered = {};
    /// True if the node has writes that would be lost with its process, and that no peer has taken during the tests.
    bool has_undelivered_writes = false;
    /// With health_query::tests_links: the linked members that have not answered this node.
    std::vector<node_id> silent_peers = {};
    std::vector<group_report> groups = {};
    std::vector<keyspace_report> keyspaces = {};
    bool has_more = false;
    /// On the first page: see node_status::guests.
    std::uint64_t linked_guests = 0;
    std::uint64_t absent_guests = 0;
    /// On the first page: see node_status::clock_offset and node_status::is_time_provisional.
    std::chrono::microseconds clock_offset{0};
    bool is_time_provisional = false;
};

/// By the node that has answered.
using health_reports = std::map<node_id, health_report>;

inline constexpr const char* undelivered_obstacle =
    "it has writes that are neither on its disk nor at a peer that stays";

/// Returns the time by which the members' wall clocks are ahead of the cluster time; 0 if the difference is too small
/// to matter. Returns the reason instead unless all members have answered, and their wall clocks agree.
[[nodiscard]] std::expected<std::chrono::microseconds, std::string>
wall_clock_lead(const std::vector<cluster_health::member>& members, const health_reports& reports);

/// Precondition: `reports` has the report of `asked`.
[[nodiscard]] cluster_health judge_health(node_id asked, const health_reports& reports);

} // namespace phoenix::replication::detail
