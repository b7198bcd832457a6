#include "node/health_exchange.hpp"

#include <phoenix/crdt/encoded.hpp>
#include <phoenix/crdt/memberwise.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/net/when_all.hpp>
#include <phoenix/replication/health.hpp>

#include "node/health_rules.hpp"
#include "node/node_impl.hpp"
#include "node/service_host.hpp"
#include "telemetry/metric_names.hpp"
#include "transport/admission.hpp"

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
constexpr wire_method time_correction_method{.name = "phoenix.correct_time", .lane = codec::lane::control};

/// The time for each of the two steps of correct_time(). The nodes tell by their clocks whether they have made a
/// correction already, so both steps together must be much shorter than the smallest one.
constexpr std::chrono::seconds time_correction_step_max{3};

/// With these limits, a page fits into a frame of the default size, even with the most voters and replicas.
constexpr std::size_t groups_per_health_page = 128;
constexpr std::size_t shards_per_health_page = 512;
constexpr std::size_t health_text_bytes_max = 512;

/// Shorter waits for a disk are part of normal work.
constexpr std::chrono::seconds healthy_unsynced_age_max{2};

/// The tests take half of the caller's time, within this limit.
constexpr std::chrono::seconds health_test_max{5};

/// The time that a node has for stopping once request_stop() has agreed.
constexpr std::chrono::seconds stop_claim_lifetime{30};

/// The request of the method, so only append members.
struct health_query {
    static constexpr bool is_memberwise = true;

    /// Page 1 has the first groups and shards. Its reply waits for the tests.
    std::uint32_t page = 0;
    /// Only from a node to itself: identifies a call of request_stop(), whose claim ends after `claim_lifetime`.
    std::uint64_t claim = 0;
    net::nanoseconds claim_lifetime{0};
    /// Makes the receiver call all its peers, since a link that was cut stays up for some seconds. That takes a call on each
    /// link of the cluster, so only request_stop() asks for it.
    bool tests_links = false;
    /// Makes page 1 come at once, for a caller that needs only the names of the groups and keyspaces.
    bool skips_tests = false;
};

/// The request of `phoenix.correct_time`. See clock_exchange::correct().
struct time_correction {
    static constexpr bool is_memberwise = true;

    std::uint64_t from_us = 0;
    std::chrono::microseconds amount{0};
};

[[nodiscard]] net::task<result<codec::rpc_value>> call_node(rpc_service* calls, node_id to,
                                                            wire_method method, codec::rpc_value body,
                                                            net::monotonic_time deadline) {
    const std::optional<link_id> link = calls->link_to(to);
    if (!link) {
        co_return result<>::rejected(errc::not_linked, "the link has closed");
    }
    co_return co_await calls->call<codec::rpc_value>(*link, method, body, deadline);
}

[[nodiscard]] net::task<result<codec::rpc_value>>
send_health_query(rpc_service* calls, node_id to, const health_query& query, net::monotonic_time deadline) {
    return call_node(calls, to, health_method, {crdt::encode(query)}, deadline);
}

// --- Answering.

/// Makes the checks of a write to any type in this shard. Reports their error, and returns true if there is one.
[[gnu::cold]] bool report_refusal(shard& data, health_report& report) {
    object_store& objects = data.objects();
    try {
        // A probe is no write, and must not cause an early expiry.
        if (objects.is_memory_full()) {
            throw_error(errc::memory_full, objects.describe_full_memory());
        }
        for (const auto& type : objects.types().all()) {
            objects.check_change(*type, {});
        }
        return false;
    } catch (const std::system_error& e) {
        if (e.code() == errc::stopping) {
            return false; // a node that stops or leaves, or a copy that moves, sends its clients elsewhere
        }
        constexpr std::string_view action = "changing an object: ";
        std::string_view text = e.what();
        text.remove_prefix(text.starts_with(action) ? action.size() : 0);
        text = text.substr(0, std::min(text.rfind(": " + e.code().message()), health_text_bytes_max));
        // A new type is refused during each rolling upgrade that brings one, and programs wait for that.
        report.problems.push_back(
            {e.code() == errc::unsupported_type ? health_level::degraded : health_level::down,
             e.code() == errc::storage_full  ? health_area::disks
             : e.code() == errc::memory_full ? health_area::memory
                                             : health_area::members,
             fmt::format("refuses writes: {}", text)});
        return true;
    }
}

/// Waits until no write that the node has now would be lost with its process (write_custody.hpp). Returns false if the
/// deadline comes first. Later writes are left to the handover, so steady traffic does not prevent a yes.
[[gnu::cold]] [[nodiscard]] net::task<bool>
until_delivered(node_impl* core, std::function<bool(node_id)> stays, net::monotonic_time deadline) {
    std::map<shard_id, batch_vector> owed;
    for (bool is_first = true; !core->is_transient(); is_first = false) {
        bool is_at_risk = false;
        const auto look_at = [&](shard& data) {
            batch_vector& batches = owed[data.id()];
            if (is_first) {
                data.close_batch();
                batches = data.custody().owed();
            }
            if (!data.custody().would_lose(batches, stays)) {
                batches = {};
                return;
            }
            is_at_risk = true;
            // The peers have had their chance, which usually saves this sync.
            if (!is_first && data.has_disk()) {
                data.disk()->sync();
            }
        };
        look_at(core->data());
        core->for_each_copy(look_at);
        if (!is_at_risk || core->loop().now() >= deadline) {
            co_return !is_at_risk;
        }
        // Copies come and go, so there is no one event to wait for.
        co_await net::sleep_until(
            std::min(deadline, net::later(core->loop().now(), std::chrono::milliseconds(20))));
    }
    co_return true;
}

[[nodiscard]] group_report group_report_of(const raft::tested_group& group, bool has_damaged_files) {
    const raft::group_status& status = group.status;
    const auto nodes_of = [](const std::vector<raft::member>& members) {
        std::set<node_id> found;
        for (const raft::member& each : members) {
            found.insert(each.id.node);
        }
        return std::vector<node_id>(found.begin(), found.end());
    };
    group_report report{.name = status.name,
                        .leader = status.leader.node,
                        .term = status.term.value,
                        .last_entry = status.last.value,
                        .voters = nodes_of(status.members.voters),
                        .old_voters = nodes_of(status.members.old_voters),
                        .can_vote = status.is_running && status.members.is_voter(status.self),
                        .obstacle = group.last_test.substr(0, health_text_bytes_max),
                        .fails_requests = group.has_failed_requests || !status.failure.empty(),
                        .alarm = status.alarm.substr(0, health_text_bytes_max),
                        .may_hide_data = has_damaged_files || !status.is_running};
    if (has_damaged_files && status.is_running && report.voters.empty()) {
        report.obstacle = "its data was damaged, and is in the files raft/damaged-*";
    } else if (status.name == list_keeper::group_name && status.is_running &&
               !status.members.has(status.self)) {
        report.obstacle.clear(); // the other members follow the member list without being learners
    }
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
        added = {.peer = each.peer.node,
                 .relay = each.relay,
                 .lag = each.lag.age,
                 .lag_changes = each.lag.changes};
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
    const bool is_refused = is_dialled && target->failure.contains("connection refused");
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
              [this](const rpc_call& call, const codec::rpc_value& body) { answer(call, body); })),
          correcting_(calls_->serve<codec::rpc_value>(
              time_correction_method,
              [this](const rpc_call& call, const codec::rpc_value& body) { correct(call, body); })) {}

private:
    [[gnu::cold]] void correct(const rpc_call& call, const codec::rpc_value& body) {
        // No two wall clocks are further apart: their nanoseconds have 64 bits.
        constexpr std::chrono::microseconds amount_max{std::int64_t{1} << 55};
        const auto wanted = crdt::decode<time_correction>(body.value);
        if (wanted.amount < -amount_max || wanted.amount > amount_max) {
            throw_error(errc::invalid_request,
                        fmt::format("expected a correction of at most {} us, found {} us", amount_max.count(),
                                    wanted.amount.count()));
        }
        core_.clocks().correct(core_.loop().now(), wanted.from_us, wanted.amount);
        calls_->reply(call.id, codec::rpc_value());
    }

    [[gnu::cold]] void answer(const rpc_call& call, const codec::rpc_value& body) {
        const auto query = crdt::decode<health_query>(body.value, crdt::unknown_members::skip);
        const net::monotonic_time now = core_.loop().now();
        if (query.claim != 0 && call.caller == services_.options().id) {
            claims_[query.claim] = net::later(now, query.claim_lifetime);
        }
        std::erase_if(claims_, [now](const auto& each) { return each.second <= now; });
        if (query.page == 1 && !query.skips_tests) {
            const net::nanoseconds time = std::min<net::nanoseconds>(call.timeout / 2, health_test_max);
            calls_->spawn(call, test_and_reply(call.id, query.tests_links, net::later(now, time)));
            return;
        }
        reply(call.id, query.page == 0 ? describe_node() : with_page(query.page - 1, {}));
    }

    void reply(call_id call, const health_report& report) {
        calls_->reply(call, codec::rpc_value{crdt::encode(report)});
    }

    [[gnu::cold]] [[nodiscard]] net::task<> test_and_reply(call_id call, bool tests_links,
                                                           net::monotonic_time deadline) {
        health_report report;
        std::vector<net::task<>> tests;
        tests.push_back(services_.groups().test_groups(deadline));
        tests.push_back(test_delivery(deadline, &report));
        for (const member_report& each : list_members()) {
            if (tests_links && calls_->link_to(each.node)) {
                tests.push_back(test_link(each.node, deadline, &report));
            }
        }
        co_await net::when_all(std::move(tests));
        reply(call, with_page(0, std::move(report)));
    }

    [[gnu::cold]] [[nodiscard]] net::task<> test_delivery(net::monotonic_time deadline,
                                                          health_report* report) {
        const std::function<bool(node_id)> any_peer = [](node_id) {
            return true;
        };
        const bool is_delivered = co_await until_delivered(&core_, any_peer, deadline);
        report->has_undelivered_writes = !is_delivered;
    }

    [[gnu::cold]] [[nodiscard]] net::task<> test_link(node_id peer, net::monotonic_time deadline,
                                                      health_report* report) {
        const health_query empty_page{.page = UINT32_MAX};
        const result<codec::rpc_value> answer =
            co_await send_health_query(calls_.get(), peer, empty_page, deadline);
        if (!answer) {
            report->silent_peers.push_back(peer);
        }
    }

    [[nodiscard]] health_report describe_node() const {
        const node_status status = core_.status(status_scope::brief);
        const memory_census& census = core_.data().census();
        health_report report{
            .cluster = status.cluster,
            .address = status.listens.empty() ? std::string() : status.listens.front().to_string(),
            .zone = services_.options().zone,
            .phase = status.phase,
            .claims_stop = !claims_.empty(),
            .memory_used = census.memory_max() != 0 ? census.used_bytes() : status.memory.objects_used,
            .memory_max = census.memory_max(),
            .list_number = core_.others().members().number(),
            .members = list_members(),
            .has_more = true,
            .linked_guests = status.guests.linked,
            .absent_guests = status.guests.absent,
            .clock_offset = status.clock_offset,
            .is_time_provisional = status.is_time_provisional};
        report_writes(report);
        report_phase(status, report);
        report_disk(status, report);
        for (member_report& each : report.members) {
            report_connection(status, each);
        }
        report_links(status, report);
        return report;
    }

    void report_writes(health_report& report) const {
        // A program that has a gauge applies the limit by itself (unstable::set_memory_gauge).
        if (core_.data().census().has_gauge() && report.memory_max != 0 &&
            report.memory_used > report.memory_max) {
            report.problems.push_back({health_level::down, health_area::memory,
                                       fmt::format("refuses writes: its memory is full ({} of {} bytes)",
                                                   report.memory_used, report.memory_max)});
        }
        bool refuses = report_refusal(core_.data(), report);
        core_.for_each_copy(
            [&](shard& copy) { refuses = refuses || (!copy.is_loading() && report_refusal(copy, report)); });
    }

    void report_phase(const node_status& status, health_report& report) const {
        const std::string obstacle = status.loading_obstacle.substr(0, health_text_bytes_max);
        if (status.phase == node_phase::stopping) {
            report.problems.push_back({.text = "is stopping"});
        } else if (status.phase == node_phase::loading) {
            report.problems.push_back({.text = obstacle.empty() ? "is loading" : "is loading: " + obstacle});
        } else if (!core_.others().knows_members()) {
            const std::string why = core_.identity().describe_founding();
            report.problems.push_back(
                {.text = "belongs to no cluster yet" +
                         (why.empty() ? why : ", and " + why.substr(0, health_text_bytes_max))});
        }
        // The other side dials again within seconds, for as long as it runs.
        const refusal_status* const twin = core_.sessions().find_refusal(close_reason::founded_apart);
        if (twin != nullptr && core_.loop().wall_now() - twin->at < std::chrono::seconds(20)) {
            report.problems.push_back({.area = health_area::links,
                                       .text = fmt::format("meets another cluster of the same name at {}: {}",
                                                           twin->address, twin_advice)});
        }
    }

    void report_disk(const node_status& status, health_report& report) const {
        const net::nanoseconds age =
            std::max(services_.groups().unsynced_age(),
                     core_.disk() != nullptr ? core_.disk()->unsynced_age() : net::nanoseconds(0));
        problem_report found{.area = health_area::disks};
        if (core_.disk() != nullptr && core_.disk()->is_lost()) {
            report.disk = disk_health::lost;
            found.text = "has lost its directory, and saves nothing until it is restarted";
        } else if ((status.durability && !status.durability->accepts_changes) ||
                   services_.groups().is_disk_full()) {
            report.disk = disk_health::full;
            found.text = "cannot save its data: its disk is full or has failed, or it lacks file descriptors";
        } else if (age > healthy_unsynced_age_max) {
            report.disk = disk_health::behind;
            found.level = age > default_timeout ? health_level::down : health_level::degraded;
            found.text =
                fmt::format("has been waiting for its disk for {} s: it hangs, is full, or is too slow",
                            age / std::chrono::seconds(1));
        } else if (status.durability && status.durability->is_damaged) {
            report.disk = disk_health::damaged;
            found.text = "has damaged data on its disk";
        } else {
            report.disk = status.durability ? disk_health::ok : disk_health::none;
            return;
        }
        if (report.disk == disk_health::lost) {
            // A refusal of writes is only the consequence, and its advice concerns a full disk.
            const bool refuses = std::erase_if(report.problems, [](const problem_report& each) {
                                     return each.area == health_area::disks;
                                 }) > 0;
            found.level = refuses ? health_level::down : found.level;
        }
        report.problems.push_back(std::move(found));
    }

    [[nodiscard]] std::vector<member_report> list_members() const {
        std::vector<member_report> members;
        for (const node_id node : core_.others().all_nodes()) {
            members.push_back({.node = node, .is_elector = core_.others().members().is_member(node)});
        }
        return members;
    }

    /// Groups and keyspaces are never closed. So if one is opened between two pages, entries repeat, but none is lost.
    [[gnu::cold]] [[nodiscard]] health_report with_page(std::size_t page, health_report report) const {
        const raft::raft_service& groups = services_.groups();
        std::size_t listed = 0;
        for (const raft::tested_group& each :
             groups.tested_groups(page * groups_per_health_page, groups_per_health_page)) {
            if (++listed; each.is_reported) {
                report.groups.push_back(group_report_of(each, groups.has_damaged_files()));
                report.groups.back().is_in_memory =
                    groups.options().directory.empty() && each.status.name != list_keeper::group_name;
            }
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
        report.has_more = listed == groups_per_health_page || shards == shards_per_health_page;
        return report;
    }

    node_impl& core_;
    service_host& services_;
    const std::shared_ptr<rpc_service> calls_;
    /// The end of each claim, by health_query::claim.
    std::map<std::uint64_t, net::monotonic_time> claims_;
    subscription serving_;
    subscription correcting_;
};

// --- Asking.

/// Gathers the reports of a node, and of all nodes that it is linked to.
class health_survey {
public:
    health_survey(node& asked, net::nanoseconds timeout)
        : calls_(asked.rpc().service().get()), self_(asked.self().node),
          deadline_(net::later(node_access::impl(asked).loop().now(), timeout)) {}

    /// `own` is the query for the local node, which answers before any other is asked. Returns no reports if it fails.
    [[nodiscard]] net::task<health_reports> run(health_query own) {
        co_await visit(self_, own);
        co_return std::move(reports_);
    }

    /// See list_open_data().
    [[nodiscard]] net::task<health_reports> list(std::vector<node_id> peers) {
        std::vector<net::task<>> visits;
        visits.reserve(peers.size());
        for (const node_id peer : peers) {
            visits.push_back(complete(peer, {.skips_tests = true}, {.has_more = true}));
        }
        co_await net::when_all(std::move(visits));
        co_return std::move(reports_);
    }

private:
    /// The peers are asked at the same time, so that a frozen one does not use up the time of the others.
    [[nodiscard]] net::task<> visit(node_id target, health_query query) {
        const result<codec::rpc_value> reply = co_await send_health_query(calls_, target, query, deadline_);
        std::optional<health_report> report = decode_page(reply);
        if (!report) {
            co_return;
        }
        std::vector<net::task<>> visits;
        for (const link_report& each : report->links) {
            if (target == self_ && each.peer != self_) {
                visits.push_back(visit(each.peer, {.tests_links = query.tests_links}));
            }
        }
        visits.push_back(complete(target, query, *std::move(report)));
        co_await net::when_all(std::move(visits));
    }

    /// Fetches the other pages. Only a whole report counts.
    [[nodiscard]] net::task<> complete(node_id target, health_query query, health_report report) {
        while (report.has_more) {
            ++query.page;
            const result<codec::rpc_value> reply =
                co_await send_health_query(calls_, target, query, deadline_);
            std::optional<health_report> page = decode_page(reply);
            if (!page) {
                co_return;
            }
            report.has_more = page->has_more;
            report.has_undelivered_writes = report.has_undelivered_writes || page->has_undelivered_writes;
            std::ranges::move(page->silent_peers, std::back_inserter(report.silent_peers));
            std::ranges::move(page->groups, std::back_inserter(report.groups));
            std::ranges::move(page->keyspaces, std::back_inserter(report.keyspaces));
        }
        reports_.emplace(target, std::move(report));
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
    health_reports reports_;
};

/// Judges the reports. A node answers no calls, not even its own, while it reads its disk and once it has stopped.
[[nodiscard]] cluster_health judge_or_admit(node& asked, const health_reports& reports) {
    const node_id self = asked.self().node;
    if (reports.contains(self)) {
        return judge_health(self, reports);
    }
    // Any later, the node may have taken writes, or have a vote, even if it is still loading.
    const bool is_unread = node_access::impl(asked).data().objects().is_unread();
    const std::string text =
        fmt::format("node {} cannot ask the members: it is {}", self,
                    is_unread ? "starting, and still reads its disk" : "stopping, or overloaded");
    return {.cluster = asked.admin().options().cluster,
            .asked = self,
            .level = health_level::down,
            .summary = text,
            .problems = {{health_level::down, health_area::members, self, text}},
            .members = {{.id = self, .stop_obstacle = is_unread ? std::string() : text}}};
}

} // namespace

std::shared_ptr<void> serve_health(node_impl& core, service_host& services) {
    return std::make_shared<health_reporter>(core, services);
}

} // namespace detail

net::task<cluster_health> check_health(node& asked, net::nanoseconds timeout) {
    detail::health_survey survey(asked, timeout);
    const detail::health_query own;
    const detail::health_reports reports = co_await survey.run(own);
    co_return detail::judge_or_admit(asked, reports);
}

net::task<detail::health_reports> detail::list_open_data(node& asking, std::vector<node_id> peers,
                                                         net::nanoseconds timeout) {
    health_survey survey(asking, timeout);
    co_return co_await survey.list(std::move(peers));
}

net::task<result<>> detail::correct_time(node& asked) {
    // Read before the survey, so that it is the old time even if another call corrects it meanwhile.
    const std::uint64_t from_us = asked.cluster_time();
    health_survey survey(asked, time_correction_step_max);
    const health_query own;
    const health_reports reports = co_await survey.run(own);
    const cluster_health health = judge_or_admit(asked, reports);
    const auto lead = wall_clock_lead(health.members, reports);
    if (!lead) {
        co_return result<>::rejected(errc::unavailable, "correcting the cluster time: " + lead.error());
    }
    if (lead->count() == 0) {
        co_return result<>();
    }
    const codec::rpc_value body{crdt::encode(time_correction{from_us, *lead})};
    const net::monotonic_time deadline =
        net::later(node_access::impl(asked).loop().now(), time_correction_step_max);
    std::vector<net::task<result<codec::rpc_value>>> calls;
    calls.reserve(health.members.size());
    for (const cluster_health::member& each : health.members) {
        calls.push_back(
            call_node(asked.rpc().service().get(), each.id, time_correction_method, body, deadline));
    }
    const auto answers = co_await net::when_all(std::move(calls));
    for (std::size_t index = 0; index < answers.size(); ++index) {
        if (!answers[index]) {
            co_return result<>::unknown(answers[index].error,
                                        fmt::format("correcting the cluster time on node {}: {}",
                                                    health.members[index].id, answers[index].reason));
        }
    }
    result<> done;
    if (lead->count() < 0) {
        done.reason = fmt::format("the cluster time never goes back, so it runs slower for the next {} s",
                                  -*lead * cluster_clock::slew_divisor / std::chrono::seconds(1));
    }
    co_return done;
}

net::task<result<>> request_stop(node& asked, net::nanoseconds timeout) {
    // The claim is visible before any other node is asked. So of two nodes that ask at once, at least one sees the other.
    // No id wins a tie, since the loser may have read the winner's report before that had the claim.
    net::loop& loop = detail::node_access::impl(asked).loop();
    detail::health_query own{.claim_lifetime = timeout + timeout / 2 + detail::stop_claim_lifetime,
                             .tests_links = true};
    loop.random_bytes(std::as_writable_bytes(std::span(&own.claim, 1)));
    own.claim |= 1U;
    detail::health_survey survey(asked, timeout);
    const detail::health_reports reports = co_await survey.run(own);
    const cluster_health health = detail::judge_or_admit(asked, reports);
    const auto member = std::ranges::find(health.members, health.asked, &cluster_health::member::id);
    std::string obstacle = member != health.members.end() ? member->stop_obstacle : std::string();
    if (obstacle.empty() && reports.contains(health.asked)) {
        // The report of this node has counted on all its peers, but some may be gone, or about to stop.
        const std::function<bool(node_id)> stays = [&reports](node_id peer) {
            return reports.contains(peer) && !reports.at(peer).claims_stop;
        };
        const net::monotonic_time due = net::later(loop.now(), timeout / 2);
        const bool is_delivered =
            co_await detail::until_delivered(&detail::node_access::impl(asked), stays, due);
        obstacle = is_delivered ? "" : detail::undelivered_obstacle;
    }
    if (obstacle.empty()) {
        co_return result<>();
    }
    own.claim_lifetime = net::nanoseconds(0);
    const net::monotonic_time deadline = net::later(loop.now(), timeout / 2);
    // If this fails, the claim expires by itself.
    [[maybe_unused]] const auto withdrawn =
        co_await detail::send_health_query(asked.rpc().service().get(), health.asked, own, deadline);
    co_return result<>::rejected(errc::unavailable, obstacle);
}

result<> stop_result(node& stopped) {
    if (!detail::node_access::impl(stopped).has_lost_writes()) {
        return {};
    }
    if (codec::is_guest(stopped.self().node)) {
        return result<>::unconfirmed(
            errc::not_durable,
            "this guest has ended with writes that no majority has confirmed, so they may be lost");
    }
    return result<>::unconfirmed(
        errc::not_durable,
        fmt::format(
            "node {} has stopped with writes that are neither on its disk nor known to be at a peer, so they "
            "may be lost. Ask request_stop() or phoenix-admin may-stop before a stop",
            stopped.self().node));
}

} // namespace phoenix::replication
