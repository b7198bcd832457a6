#include "node/health_exchange.hpp"

#include <phoenix/crdt/encoded.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/health.hpp>

#include "node/health_rules.hpp"
#include "node/list_keeper.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "telemetry/metric_names.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <set>
#include <utility>

namespace phoenix::replication {

namespace detail {

namespace {

/// On the bulk lane, a member would seem silent while a state transfer fills its link.
constexpr wire_method health_method{.name = "phoenix.health", .lane = codec::lane::control};

/// With these limits, a page fits into a frame of the default size, even with the most voters and replicas.
constexpr std::size_t groups_per_health_page = 128;
constexpr std::size_t shards_per_health_page = 512;
constexpr std::size_t health_text_bytes_max = 512;

/// A follower counts as behind beyond this number of entries. Under load, each follower lacks a few batches.
constexpr std::uint64_t healthy_entries_behind_max = 4096;

/// The time that a node has for stopping once request_stop() has agreed.
constexpr std::chrono::seconds stop_claim_lifetime{30};

/// The request of the method, so only append members.
struct health_query {
    static constexpr bool is_memberwise = true;

    /// The nodes through which the receiver passes the query on. The last one answers; without any, the receiver does.
    std::vector<node_id> route = {};
    std::uint32_t page = 0;
    /// Only from a node to itself: identifies a call of request_stop(), whose claim ends after `claim_lifetime`.
    std::uint64_t claim = 0;
    net::nanoseconds claim_lifetime{0};
};

/// Sends the query to the first node of its route, which must not be empty.
[[nodiscard]] net::task<result<codec::rpc_value>> send_health_query(rpc_service* calls, health_query query,
                                                                    net::monotonic_time deadline) {
    const std::optional<link_id> link = calls->link_to(query.route.front());
    if (!link) {
        co_return result<>::rejected(errc::not_linked, "the link has closed");
    }
    query.route.erase(query.route.begin());
    const codec::rpc_value body{crdt::encode(query)};
    co_return co_await calls->call<codec::rpc_value>(*link, health_method, body, deadline);
}

// --- Answering.

[[nodiscard]] disk_health disk_health_of(const std::optional<durability_status>& disk) noexcept {
    return !disk                    ? disk_health::none
           : !disk->accepts_changes ? disk_health::full
           : disk->is_damaged       ? disk_health::damaged
           : disk->is_behind        ? disk_health::behind
                                    : disk_health::ok;
}

[[nodiscard]] group_report group_report_of(const raft::group_status& status) {
    const auto nodes_of = [](const std::vector<raft::member>& members) {
        std::set<node_id> found;
        for (const raft::member& each : members) {
            found.insert(each.id.node);
        }
        return std::vector<node_id>(found.begin(), found.end());
    };
    group_report report{
        .name = status.name,
        .leader = status.leader.node,
        .term = status.term.value,
        .last_entry = status.last.value,
        .voters = nodes_of(status.members.voters),
        .old_voters = nodes_of(status.members.old_voters),
        .can_vote = status.is_running && status.members.is_voter(status.self),
        // The exception of a state machine may quote keys or values, which the status page must not show.
        .failure = status.failure.empty() ? "" : "its log has the reason",
        .alarm = status.alarm.substr(0, health_text_bytes_max),
        // The other members follow the member list without being learners.
        .is_outside =
            status.is_running && !status.members.has(status.self) && status.name != list_keeper::group_name};
    for (const raft::group_status::follower& each : status.followers) {
        if (each.state == raft::replication_state::restoring ||
            each.state == raft::replication_state::unreliable ||
            each.matched.value + healthy_entries_behind_max < status.committed.value) {
            report.behind.push_back(each.id.node);
        }
    }
    std::ranges::sort(report.behind);
    return report;
}

/// A failure can quote a stranger that has answered at the address.
[[nodiscard]] std::string printable_failure(const target_status& target) {
    constexpr std::size_t bytes_max = 160;
    return telemetry::printable_label(target.failure.substr(0, bytes_max));
}

void report_links(const node_status& status, health_report& report) {
    for (const link_status& each : status.links) {
        link_report& added = report.links.emplace_back();
        added = {each.peer.node, each.lag.age, each.lag.changes};
        const auto compared = std::ranges::find(status.convergence.peers, each.peer, &peer_convergence::peer);
        if (compared != status.convergence.peers.end() && compared->since_us != 0) {
            added.roots = compared->state;
            added.roots_age = std::chrono::microseconds(static_cast<std::int64_t>(
                status.cluster_time - std::min(status.cluster_time, compared->since_us)));
        }
    }
    std::ranges::sort(report.links, {}, &link_report::peer);
    const auto dialled = std::ranges::count_if(
        status.targets, [](const target_status& each) { return !each.is_self && !each.is_spare; });
    const auto unanswered = std::ranges::find_if(
        status.targets, [](const target_status& each) { return each.is_missing() && each.node == 0; });
    // A node that has dialled this one first is linked before its own address has answered.
    if (unanswered != status.targets.end() && std::cmp_greater(dialled, status.links.size())) {
        report.unanswered =
            unanswered->text() + (unanswered->failure.empty() ? "" : ": " + printable_failure(*unanswered));
    }
}

/// Adds the address at which the member is dialled, and the reason why it has no link.
void report_connection(const node_status& status, member_report& member) {
    const auto target = std::ranges::find_if(status.targets, [&](const target_status& each) {
        return each.node == member.node || (!member.address.empty() && each.name == member.address);
    });
    const bool is_dialled = target != status.targets.end() && !target->is_self;
    if (is_dialled && member.address.empty()) {
        member.address = target->name;
    }
    const auto peer = std::ranges::find(status.peers, member.node,
                                        [](const peer_status& each) { return each.replica.node; });
    if (peer == status.peers.end() || peer->is_linked) {
        return;
    }
    const bool is_refused = is_dialled && target->failure.find("connection refused") != std::string::npos;
    member.lacks_link = is_dialled || peer->is_cut;
    member.has_ended = !peer->is_cut && (is_refused || peer->lag.reason == lag_reason::peer_left);
    // The failure of a handshake says more, such as that the secrets differ.
    const bool has_failure =
        is_dialled && peer->lag.reason == lag_reason::refused && !is_refused && !target->failure.empty();
    member.absence = has_failure ? printable_failure(*target) : to_string(peer->lag.reason);
}

class health_reporter {
public:
    health_reporter(node_impl& core, service_host& services)
        : core_(core), services_(services), calls_(core.calls().service()),
          serving_(calls_->serve<codec::rpc_value>(
              health_method,
              [this](const rpc_call& call, const codec::rpc_value& body) { answer(call, body); })) {}

private:
    [[gnu::cold]] void answer(const rpc_call& call, const codec::rpc_value& body) {
        auto query = crdt::decode<health_query>(body.value, crdt::unknown_members::skip);
        const net::monotonic_time now = core_.loop().now();
        if (!query.route.empty()) {
            calls_->spawn(call, relay(call.id, std::move(query), net::later(now, call.timeout)));
            return;
        }
        if (query.claim != 0 && call.caller == services_.options().id) {
            claims_[query.claim] = net::later(now, query.claim_lifetime);
        }
        std::erase_if(claims_, [now](const auto& each) { return each.second <= now; });
        health_report report = query.page == 0 ? describe_node() : health_report();
        add_page(query.page, report);
        calls_->reply(call.id, codec::rpc_value{crdt::encode(report)});
    }

    [[nodiscard]] net::task<> relay(call_id call, health_query query, net::monotonic_time deadline) {
        const result<codec::rpc_value> reply = co_await send_health_query(calls_.get(), query, deadline);
        calls_->reply(call, reply.value, reply);
    }

    [[nodiscard]] health_report describe_node() const {
        const node_status status = core_.status(status_scope::brief);
        const memory_census& census = core_.data().census();
        health_report report{
            .cluster = status.cluster,
            .address = status.listens.empty() ? std::string() : status.listens.front().to_string(),
            .zone = services_.options().zone,
            .phase = status.phase,
            .loading_obstacle = status.loading_obstacle.substr(0, health_text_bytes_max),
            .is_fenced = status.is_fenced || core_.is_banned(),
            .claims_stop = !claims_.empty(),
            .memory_used = census.memory_max() != 0 ? census.used_bytes() : status.memory.objects_used,
            .memory_max = census.memory_max(),
            .disk = disk_health_of(status.durability),
            .list_number = core_.others().members().number(),
            .knows_members = core_.others().knows_members(),
            .members = list_members(),
            .needs_disk = std::ranges::any_of(core_.data().objects().types().all(), [](const auto& type) {
                return type->kept() != durability::memory;
            })};
        for (member_report& each : report.members) {
            report_connection(status, each);
        }
        report_links(status, report);
        return report;
    }

    [[nodiscard]] std::vector<member_report> list_members() const {
        std::vector<member_report> members;
        if (const member_service* const managed = services_.members()) {
            const members_status list = managed->status();
            for (const members_status::member& each : list.members) {
                members.push_back({each.node, each.address});
            }
        }
        if (members.empty()) {
            const std::vector<node_id>& electors = core_.others().members().electorate();
            for (const node_id node : core_.others().members_and_self()) {
                members.push_back({.node = node, .is_elector = std::ranges::binary_search(electors, node)});
            }
        }
        return members;
    }

    /// Groups and keyspaces are never closed. So if one is opened between two pages, entries repeat, but none is lost.
    void add_page(std::size_t page, health_report& report) const {
        for (const raft::group_status& each :
             services_.groups().statuses(page * groups_per_health_page, groups_per_health_page)) {
            report.groups.push_back(group_report_of(each));
        }
        std::size_t shards = 0;
        const auto add_shard = [&](const keyspace_options& space, std::uint32_t number, shard_status status) {
            if (shards++ == 0 || number == 0) {
                report.keyspaces.push_back({space.name, space.factor, number, {}, space.is_cache});
            }
            report.keyspaces.back().shards.push_back(
                {status.role, std::move(status.replicas), status.lost_with});
        };
        if (services_.visit_shards) {
            services_.visit_shards(page * shards_per_health_page, shards_per_health_page, add_shard);
        }
        report.has_more = report.groups.size() == groups_per_health_page || shards == shards_per_health_page;
    }

    node_impl& core_;
    service_host& services_;
    const std::shared_ptr<rpc_service> calls_;
    /// The end of each claim, by health_query::claim.
    std::map<std::uint64_t, net::monotonic_time> claims_;
    subscription serving_;
};

// --- Asking.

/// Gathers the reports of all nodes that can be reached over any links.
class health_survey {
public:
    health_survey(node& asked, net::nanoseconds timeout)
        : calls_(asked.rpc().service().get()), self_(asked.self().node),
          deadline_(net::later(node_access::impl(asked).loop().now(), timeout)) {}

    /// `own` is the query for the local node, which answers before any other is asked. Returns no reports if it fails.
    [[nodiscard]] net::task<health_reports> run(health_query own) {
        own.route = {self_};
        visited_.insert(self_);
        co_await visit(own);
        co_return std::move(reports_);
    }

private:
    /// Each branch proceeds by itself, so that a frozen node does not use up the time of the nodes behind others.
    [[nodiscard]] net::task<bool> visit(health_query query) {
        const node_id node = query.route.back();
        std::optional<health_report> report = co_await fetch(query);
        if (!report) {
            co_return false;
        }
        std::vector<net::task<bool>> visits;
        for (const link_report& each : report->links) {
            if (visited_.insert(each.peer).second) {
                health_query next{node == self_ ? std::vector<node_id>() : query.route};
                next.route.push_back(each.peer);
                visits.push_back(visit(std::move(next)));
            }
        }
        reports_.emplace(node, *std::move(report));
        co_await net::when_all(std::move(visits));
        co_return true;
    }

    [[nodiscard]] net::task<std::optional<health_report>> fetch(health_query query) {
        std::optional<health_report> whole;
        for (bool has_more = true; has_more; ++query.page) {
            const result<codec::rpc_value> reply = co_await send_health_query(calls_, query, deadline_);
            std::optional<health_report> page = decode_page(reply);
            if (!page) {
                co_return std::nullopt;
            }
            has_more = page->has_more;
            if (whole) {
                std::ranges::move(page->groups, std::back_inserter(whole->groups));
                std::ranges::move(page->keyspaces, std::back_inserter(whole->keyspaces));
            } else {
                whole = std::move(page);
            }
        }
        co_return whole;
    }

    [[nodiscard]] static std::optional<health_report> decode_page(const result<codec::rpc_value>& reply) {
        if (!reply) {
            return std::nullopt;
        }
        try {
            return crdt::decode<health_report>(reply.value.value, crdt::unknown_members::skip);
        } catch (const crdt::decode_error&) {
            return std::nullopt;
        }
    }

    rpc_service* const calls_;
    const node_id self_;
    const net::monotonic_time deadline_;
    std::set<node_id> visited_;
    health_reports reports_;
};

/// Judges the reports. A node answers no calls, not even its own, while it reads its disk and once it has stopped.
[[nodiscard]] cluster_health judge_or_admit(node& asked, const health_reports& reports) {
    const node_id self = asked.self().node;
    if (reports.contains(self)) {
        return judge_health(self, reports);
    }
    const std::string text = fmt::format("node {} cannot ask the members: it is {}", self,
                                         asked.is_loading() ? "starting" : "stopping, or overloaded");
    return {.cluster = asked.admin().options().cluster,
            .asked = self,
            .level = health_level::down,
            .summary = text,
            .problems = {{health_level::down, health_area::members, self, text}},
            .members = {{.id = self, .stop_obstacle = asked.is_loading() ? std::string() : text}}};
}

[[nodiscard]] net::task<cluster_health> survey_and_judge(node& asked, net::nanoseconds timeout) {
    health_survey survey(asked, timeout);
    const health_query own;
    const health_reports reports = co_await survey.run(own);
    co_return judge_or_admit(asked, reports);
}

[[nodiscard]] net::task<result<>> claim_and_judge(node& asked, net::nanoseconds timeout) {
    // The claim is visible before any other node is asked. So of two nodes that ask at once, at least one sees the other.
    // No id wins a tie, since the loser may have read the winner's report before that had the claim.
    net::loop& loop = node_access::impl(asked).loop();
    health_query own{.claim_lifetime = timeout + stop_claim_lifetime};
    loop.random_bytes(std::as_writable_bytes(std::span(&own.claim, 1)));
    own.claim |= 1U;
    health_survey survey(asked, timeout);
    const health_reports reports = co_await survey.run(own);
    const cluster_health health = judge_or_admit(asked, reports);
    const auto member = std::ranges::find(health.members, health.asked, &cluster_health::member::id);
    if (member == health.members.end() || member->may_stop()) {
        co_return result<>();
    }
    own.route = {health.asked};
    own.claim_lifetime = net::nanoseconds(0);
    const net::monotonic_time deadline = net::later(loop.now(), timeout);
    // If this fails, the claim expires by itself.
    [[maybe_unused]] const auto withdrawn =
        co_await send_health_query(asked.rpc().service().get(), own, deadline);
    co_return result<>::rejected(errc::unavailable, member->stop_obstacle);
}

} // namespace

std::shared_ptr<void> serve_health(node_impl& core, service_host& services) {
    return std::make_shared<health_reporter>(core, services);
}

} // namespace detail

// These are no coroutines, since g++ 12 warns if the frame of a public one holds a type of an anonymous namespace.

net::task<cluster_health> check_health(node& asked, net::nanoseconds timeout) {
    return detail::survey_and_judge(asked, timeout);
}

net::task<result<>> request_stop(node& asked, net::nanoseconds timeout) {
    return detail::claim_and_judge(asked, timeout);
}

} // namespace phoenix::replication
