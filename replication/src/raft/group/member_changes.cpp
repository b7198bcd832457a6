#include "raft/group/member_changes.hpp"

#include <phoenix/codec/detail/session_messages.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/sleep.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "raft/group/bootstrap.hpp"
#include "raft/group/survey.hpp"
#include "raft/raft_component.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

namespace phoenix::replication::raft {

namespace {

[[noreturn]] void refuse_request(const hosted_group& group, const std::string& action,
                                 const std::string& why) {
    throw_error(errc::invalid_request, fmt::format("{} group {}: {}", action, group.name(), why));
}

/// Edits the members. Returns the reason if the change is not possible or not complete yet, otherwise an empty string.
using member_edit = std::function<std::string(configuration&)>;

/// Repeats a change request until the configuration is the requested one.
///
/// A request is repeated as soon as there is another leader. After a refusal, it is also repeated at the next commit,
/// which may have settled a new leader or an earlier change. A timer covers the cases that this member cannot observe:
/// a lost message, and obstacles that only the leader sees.
class change_attempts {
public:
    change_attempts(hosted_group& group, std::string action, member_edit edit)
        : group_(group), action_(std::move(action)), edit_(std::move(edit)) {}

    /// A hosted_group::obstacle.
    std::string operator()() {
        const entry_log& log = group_.core().log();
        const std::optional<refusal> why = std::exchange(*refused_, std::nullopt);
        if (why == refusal::invalid_members) {
            refuse_request(group_, action_,
                           fmt::format("expected from 1 to {} voters, and at most {} learners",
                                       configuration::voters_max, configuration::learners_max));
        }
        if (why == refusal::no_new_quorum) {
            refuse_request(group_, action_, std::string(to_string(*why)));
        }
        const net::monotonic_time now = group_.context().loop.now();
        if (why == refusal::change_pending) {
            // The leader may be handing over, or may not have heard the new voters yet.
            const net::nanoseconds pause = group_.context().options.group.heartbeat_interval() / 4;
            retry_at_ = std::min(retry_at_, net::later(now, pause));
        }
        is_refused_ = is_refused_ || why.has_value();
        // The latest configuration may still be overwritten, so it cannot show that the change was made.
        if (log.committed() < log.members_since() || log.members().is_joint()) {
            return "a change of the members is not complete: " + group_.diagnose();
        }
        configuration wanted = log.members();
        std::string obstacle = edit_(wanted);
        if (wanted == log.members()) {
            return obstacle;
        }
        const std::pair leader(group_.core().vote().term, group_.core().leader());
        if (leader != asked_ || (is_refused_ && log.committed() > base_) || now >= retry_at_) {
            asked_ = leader;
            base_ = log.committed();
            is_refused_ = false;
            retry_at_ = net::later(now, group_.election_timeout());
            group_.request_change(std::move(wanted), refused_);
        }
        return "the leader has not made the change: " + group_.diagnose();
    }

    [[nodiscard]] const net::monotonic_time& retry_at() const noexcept { return retry_at_; }

private:
    hosted_group& group_;
    std::string action_;
    member_edit edit_;
    std::shared_ptr<std::optional<refusal>> refused_ = std::make_shared<std::optional<refusal>>();
    /// The term, the leader and the commit index at the last request.
    std::pair<term, member_id> asked_;
    log_index base_;
    bool is_refused_ = false;
    net::monotonic_time retry_at_;
};

[[nodiscard]] net::task<> change_members(hosted_group* group, std::string action, member_edit edit,
                                         net::nanoseconds timeout) {
    const net::monotonic_time deadline = net::later(group->context().loop.now(), timeout);
    // Catch up first, since an outdated list of members could wrongly suggest that the change has been made.
    co_await or_throw(group->catch_up(timeout, action));
    change_attempts attempts(*group, action, std::move(edit));
    const hosted_group::obstacle attempt = std::ref(attempts);
    const net::nanoseconds time_left = deadline - group->context().loop.now();
    const net::monotonic_time* const retry_at = &attempts.retry_at();
    co_await group->wait_while(attempt, action, time_left, retry_at);
}

/// The `member_edit` that adds a node.
[[nodiscard]] std::string add_node(configuration& to, const service_context& context, member added,
                                   bool votes) {
    const node_id node = added.id.node;
    const member* const voter = find_node(to.voters, node);
    const member* const learner = find_node(to.learners, node);
    if (const member* const present = learner != nullptr ? learner : voter) {
        added.id = present->id;
    } else if (const codec::raft_hello* const greeting = context.links.greeting_of(node)) {
        added.id.disk = greeting->disk;
    } else {
        return fmt::format("node {} is not linked, or has no Raft service", node);
    }
    if (votes && learner == nullptr && voter != nullptr) {
        place_member(to.voters, added);
        return {};
    }
    // A new voter begins as a learner, and the leader promotes it once it has caught up (Ongaro, section 4.2.1).
    added.is_joining = votes;
    place_member(to.learners, added);
    if (votes) {
        return fmt::format("node {} is a learner, and becomes a voter once it has received the state. If it "
                           "stays a learner, see its log",
                           node);
    }
    remove_node(to.voters, node);
    return {};
}

/// The `member_edit` by which a learner and a voter trade places. Does nothing if either has another role by now.
[[nodiscard]] std::string trade_places(configuration& in, const service_context& context,
                                       const member_change& change) {
    const member* const learner = find_node(in.learners, change.node);
    const member* const voter = find_node(in.voters, change.replaced);
    if (learner == nullptr || voter == nullptr || find_node(in.voters, change.node) != nullptr) {
        return {};
    }
    const member demoted = *voter;
    place_member(in.voters, {learner->id, change.priority});
    remove_node(in.learners, change.node);
    return add_node(in, context, demoted, false);
}

/// True if this member leads, and knows that neither a majority nor any linked voter can apply entries.
[[nodiscard]] bool leads_stuck_group(hosted_group& group) {
    const leadership* const leading = group.core().leading();
    if (!group.is_stuck() || leading == nullptr) {
        return false;
    }
    const auto is_unfit = [&](const member_id& id) {
        const auto peer = std::ranges::find(leading->peers(), id, &replica_progress::id);
        return peer != leading->peers().end() ? peer->is_unfit : id == group.core().self();
    };
    const configuration& members = group.core().log().members();
    return members.has_quorum(is_unfit) && std::ranges::all_of(members.voters, [&](const member& each) {
               return is_unfit(each.id) || !group.context().links.reaches(each.id);
           });
}

/// The evidence that group::bootstrap() needs. A node claims the group before it asks its peers. So of two nodes that
/// ask each other, at least one sees the other's claim. The node with the higher id then withdraws its own.
class bootstrap_claim {
public:
    explicit bootstrap_claim(hosted_group& group) noexcept : group_(group) { set_claimed(true); }

    bootstrap_claim(const bootstrap_claim&) = delete;
    bootstrap_claim& operator=(const bootstrap_claim&) = delete;

    ~bootstrap_claim() { set_claimed(false); }

    /// Returns a node that has the group or has promised it. Returns 0 once this node may found the group.
    [[nodiscard]] net::task<node_id> settle() {
        const node_id self = group_.context().self.node;
        while (!exists_here()) {
            survey peers(group_);
            co_await peers.complete(&obstacle_);
            if (const node_id holder = exists_here() ? self : find_holder(peers)) {
                co_return holder;
            }
            const std::uint64_t rival = peers.find(&codec::raft_survey::is_bootstrapping);
            const std::string absent = group_.context().cluster.absent_members();
            if (is_claimed_ && rival == 0 && absent.empty()) {
                co_return 0;
            }
            set_claimed(absent.empty() && (rival == 0 || rival > self));
            if (rival != 0 || !absent.empty()) {
                obstacle_ = absent.empty() ? fmt::format("node {} is bootstrapping it, too", rival) : absent;
                co_await net::sleep_for(survey_interval);
            }
        }
        co_return self;
    }

    /// The reason why settle() has not returned.
    [[nodiscard]] const std::string& obstacle() const noexcept { return obstacle_; }

private:
    void set_claimed(bool is_claimed) noexcept {
        group_.claims -= std::exchange(is_claimed_, is_claimed) ? 1 : 0;
        group_.claims += is_claimed ? 1 : 0;
    }

    [[nodiscard]] bool exists_here() const noexcept {
        return group_.has_data() || group_.promised.cluster_id != 0;
    }

    [[nodiscard]] static node_id find_holder(const survey& peers) noexcept {
        const node_id holder = node_id(peers.find(&codec::raft_survey::has_group));
        return holder != 0 ? holder : node_id(peers.find(&codec::raft_survey::promised));
    }

    hosted_group& group_;
    bool is_claimed_ = false;
    std::string obstacle_ = "the peers have not answered: check that this node is running";
};

[[nodiscard]] wanted_members wanted_members_of(const hosted_group& group) {
    const service_context& context = group.context();
    wanted_members wanted;
    wanted.voters_max = group.voters_wanted;
    wanted.is_former = [&context](node_id node) {
        return context.cluster.is_former(node);
    };
    for (const node_id node : context.cluster.members()) {
        const codec::raft_hello* const greeting =
            node == context.self.node ? &context.links.own_greeting() : context.links.greeting_of(node);
        if (greeting != nullptr) {
            wanted.linked.push_back({node, greeting->has_directory, greeting->is_leaving});
        }
    }
    for (const node_id node : context.cluster.linked_hosts(true)) {
        if (codec::is_guest(node) && context.links.greeting_of(node) != nullptr) {
            wanted.guests.push_back(node);
        }
    }
    return wanted;
}

/// Logs a failure, so that one node cannot hold up the changes of the others.
[[nodiscard]] net::task<> attempt_change(hosted_group* group, member_change change) {
    const net::nanoseconds timeout =
        std::max<net::nanoseconds>(std::chrono::seconds(2), 4 * group->election_timeout());
    const std::string failure = co_await failure_of(make_change(group, change, timeout));
    if (!failure.empty()) {
        group->context().loop.log(net::log_level::warning, raft_component, "raft_change_delayed",
                                  "a change of a group's members is delayed: " + failure,
                                  {{"group", group->name()}, {"reason", failure}});
    }
}

/// True if this member has its final role, and no majority depends on the member that it replaces.
[[nodiscard]] bool is_full_member(hosted_group& group) {
    const entry_log& log = group.core().log();
    const member_id self = group.context().self;
    const member* const learner = find_node(log.members().learners, self.node);
    // A member that restarts without a leader may not know that its configuration is committed.
    return log.members().has(self) && !log.members().is_joint() &&
           (learner == nullptr || !learner->is_joining) &&
           (log.committed() >= log.members_since() || !group.core().leader());
}

/// True if a leader is sending the state to this node, or is about to promote it.
[[nodiscard]] bool is_being_added(hosted_group& group) {
    const std::vector<member> members = group.core().log().members().all();
    return group.core().leader() && group.context().links.reaches(group.core().leader()) &&
           group.failure().empty() &&
           (members.empty() || find_node(members, group.context().self.node) != nullptr);
}

/// Returns false if all linked peers answer in time that they do not have the group.
[[nodiscard]] net::task<bool> may_exist_elsewhere(hosted_group* group, net::monotonic_time deadline) {
    survey peers(*group);
    std::string obstacle;
    try {
        co_await net::with_deadline(peers.complete(&obstacle), deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
        co_return true;
    }
    co_return peers.find(&codec::raft_survey::has_group) != 0;
}

} // namespace

net::task<> wait_for_membership(hosted_group* group, net::monotonic_time deadline) {
    const service_context& context = group->context();
    const net::nanoseconds patience = 15 * context.options.group.election_timeout;
    net::monotonic_time end = std::min(deadline, net::later(context.loop.now(), patience));
    bool may_exist = false;
    while (context.loop.now() < end) {
        if (group->is_running()) {
            if (is_full_member(*group)) {
                co_return;
            }
            if (is_being_added(*group)) {
                end = std::min(deadline, net::later(context.loop.now(), patience));
            } else if (!may_exist) {
                may_exist = co_await may_exist_elsewhere(group, end);
                if (!may_exist) {
                    co_return;
                }
                continue; // the group may have changed during the survey
            }
        }
        co_await group->until_tick(end);
    }
    context.loop.log(
        net::log_level::warning, raft_component, "raft_not_rejoined",
        "group " + group->name() +
            ": no leader has made this node a member yet. If it was a voter, check the group before you "
            "stop another one",
        {{"group", group->name()}});
}

std::vector<member_change> plan_changes(hosted_group& group, wanted_members wanted) {
    const service_context& context = group.context();
    const group_status status = group.status();
    if (!status.is_leader()) {
        return {};
    }
    // A node whose Raft service has stopped would be chosen again and again, in vain.
    std::erase_if(wanted.linked, [&context](const wanted_members::candidate& each) {
        return each.node != context.self.node && context.links.greeting_of(each.node) == nullptr;
    });
    wanted.zone_of = [&context](node_id node) {
        return context.cluster.zone_of(node);
    };
    const std::vector<node_id> lost = group.followers.observe(context.loop.now(), status);
    std::vector<member_change> changes = plan_member_changes(status, wanted, group.followers);
    for (const node_id node : lost) {
        if (changes.empty() && find_node(status.members.voters, node) != nullptr) {
            context.loop.log(
                net::log_level::warning, raft_component, "raft_voter_lost",
                fmt::format("group {}: node {} has not followed the log for {} s, and no member is "
                            "ready to take over its vote. It still counts as one of {} voters. Bring "
                            "it back, add a member, or remove it from the cluster",
                            group.name(), node, member_watch::patience.count(), status.members.voters.size()),
                {{"group", group.name()}, {"peer", node}});
        }
    }
    return changes;
}

net::task<> make_change(hosted_group* group, member_change change, net::nanoseconds timeout) {
    if (change.replaced != 0) {
        const auto edit = [group, change](configuration& members) {
            return trade_places(members, group->context(), change);
        };
        return change_members(group,
                              fmt::format("replacing node {} by node {} in", change.replaced, change.node),
                              edit, timeout);
    }
    return change.kind
               ? add_to_group(group, change.node, change.kind == member_kind::voter, change.priority, timeout)
               : remove_from_group(group, change.node, timeout);
}

net::task<> follow_cluster(hosted_group* group) {
    constexpr net::nanoseconds interval = std::chrono::milliseconds(200);
    const auto leads = [group] {
        return group->is_running() && group->core().leading() != nullptr;
    };
    for (;;) {
        co_await net::sleep_for(interval);
        if (!leads()) {
            continue;
        }
        co_await group->context().cluster.until_tick();
        const std::vector<member_change> changes = plan_changes(*group, wanted_members_of(*group));
        for (auto next = changes.begin(); next != changes.end() && leads(); ++next) {
            co_await attempt_change(group, *next);
        }
    }
}

bool may_be_voter(hosted_group& group) {
    if (!group.is_running()) {
        return true;
    }
    const entry_log& log = group.core().log();
    const node_id self = group.context().self.node;
    const member* const learner = find_node(log.members().learners, self);
    return log.committed() < log.members_since() || log.members().is_joint() ||
           find_node(log.members().voters, self) != nullptr || (learner != nullptr && learner->is_joining);
}

net::task<> bootstrap_group(hosted_group* group, bool may_exist, net::nanoseconds timeout) {
    const service_context& context = group->context();
    const net::monotonic_time deadline = net::later(context.loop.now(), timeout);
    const hosted_group::obstacle none = [] {
        return std::string();
    };
    co_await group->wait_while(none, "bootstrapping", timeout);
    group->context().cluster.allow_lone_founding();
    bootstrap_claim claim(*group);
    node_id holder = 0;
    try {
        holder = co_await net::with_deadline(claim.settle(), deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
        throw_error(errc::unavailable,
                    fmt::format("bootstrapping group {}: {}", group->name(), claim.obstacle()));
    }
    if (holder == 0 && codec::is_guest(context.self.node)) {
        refuse_request(*group, "bootstrapping", "a guest has no vote: do this on a member");
    } else if (holder == 0) {
        co_await bootstrap_without_asking(group);
    } else if (!may_exist) {
        refuse_request(*group, "bootstrapping", fmt::format("it exists already, on node {}", holder));
    }
}

net::task<> bootstrap_without_asking(hosted_group* group) {
    const auto request = std::make_shared<bootstrap_request>();
    bool has_asked = false;
    const hosted_group::obstacle saving = [&]() -> std::string {
        if (!std::exchange(has_asked, true)) {
            group->host().found(request);
        }
        if (request->failure) {
            std::rethrow_exception(request->failure);
        }
        return request->is_done ? "" : "the group is not on disk yet";
    };
    co_await group->wait_while(saving, "bootstrapping", net::nanoseconds::max());
}

net::task<> discard_group(hosted_group* group, net::nanoseconds timeout) {
    if (group->context().options.directory.empty() && !group->keeps_list()) {
        refuse_request(*group, "discarding", "expected a service with a directory");
    }
    bool has_asked = false;
    const hosted_group::obstacle discarding = [&]() -> std::string {
        if (!std::exchange(has_asked, true)) {
            group->discard("the program has asked for it");
        }
        return group->is_discarded() ? "the groups of this node are still stopping" : "";
    };
    if (group->is_stuck()) {
        // wait_while() would report the failure, which ends only when the group starts again.
        const net::monotonic_time deadline = net::later(group->context().loop.now(), timeout);
        while (!discarding().empty() && group->context().loop.now() < deadline) {
            co_await group->until_tick(deadline);
        }
        if (discarding().empty()) {
            co_return; // a former leader may have sent the fatal entry again by now
        }
    }
    co_await group->wait_while(discarding, "discarding", timeout);
}

net::task<> add_to_group(hosted_group* group, node_id node, bool votes, std::uint32_t priority,
                         net::nanoseconds timeout) {
    const auto edit = [group, node, votes, priority](configuration& members) {
        if (votes && codec::is_guest(node)) {
            refuse_request(*group, fmt::format("adding node {} to", node), "a guest can only be a learner");
        }
        return add_node(members, group->context(), {{node, 0}, priority}, votes);
    };
    return change_members(group, fmt::format("adding node {} to", node), edit, timeout);
}

net::task<> remove_from_group(hosted_group* group, node_id node, net::nanoseconds timeout) {
    const auto edit = [node](configuration& members) {
        remove_node(members.voters, node);
        remove_node(members.learners, node);
        return std::string();
    };
    return change_members(group, fmt::format("removing node {} from", node), edit, timeout);
}

net::task<> transfer_leadership(hosted_group* group, node_id node, net::nanoseconds timeout) {
    const service_context& context = group->context();
    const std::string action = fmt::format("making node {} the leader of", node);
    const net::monotonic_time deadline = net::later(context.loop.now(), timeout);
    co_await or_throw(group->catch_up(timeout, action));
    bool has_asked = false;
    const hosted_group::obstacle asking = [&]() -> std::string {
        if (group->core().leader().node == node) {
            return {};
        }
        if (find_node(group->core().log().members().voters, node) == nullptr) {
            refuse_request(*group, action, "it is not a voter");
        }
        // Ask only once: a transfer blocks proposals, so retrying with an unresponsive node would keep them blocked.
        if (!std::exchange(has_asked, true)) {
            group->core().transfer(context.loop.now(), node);
            group->wake();
        }
        return "the node did not take over";
    };
    co_await group->wait_while(asking, action,
                               std::min(deadline - context.loop.now(), 4 * group->election_timeout()));
}

void recover_alone(hosted_group& group) {
    constexpr net::nanoseconds linking_max = std::chrono::seconds(5);
    const std::string action = "recovering";
    if (codec::is_guest(group.context().self.node)) {
        refuse_request(group, action, "a guest has no vote: do this on a member");
    }
    if (!group.failure().empty() && !group.is_stuck()) {
        refuse_request(group, action, "this node cannot apply commands: " + group.failure());
    }
    if (!group.is_running() || group.is_restoring() || group.uptime() < linking_max) {
        refuse_request(group, action,
                       "this node has just started, and may not be linked to the others yet: try again in a "
                       "few seconds");
    }
    const service_context& context = group.context();
    const configuration& members = group.core().log().members();
    // Compare only the node id: if the directory is a copy, the disk id has changed.
    if (find_node(members.all(), context.self.node) == nullptr) {
        refuse_request(group, action, "this node has no data for the group");
    }
    // A recovery creates a second group. If the first one can still commit, both would acknowledge writes, and those of
    // one group would be lost. So any sign of a majority or of a leader forbids it.
    if (!leads_stuck_group(group) && members.has_quorum([&](const member_id& id) {
            return id == context.self || context.links.reaches(id);
        })) {
        refuse_request(group, action,
                       group.is_stuck()
                           ? "other members may be able to apply the entry that fails here. If all have "
                             "failed, recover the group on its leader"
                           : "a majority of the members is linked, so the group can continue by itself");
    }
    if (const member_id leader = group.core().leader();
        leader && leader != context.self && context.links.reaches(leader)) {
        refuse_request(group, action, fmt::format("node {} still leads the group", leader.node));
    }
    context.loop.log(
        net::log_level::warning, raft_component, "raft_recovered",
        fmt::format("group {}: this node continues as the only member, at an operator's request: {}",
                    group.name(), group.is_stuck() ? group.failure() : group.diagnose()),
        {{"group", group.name()}});
    group.recover();
}

void recover_if_separated(hosted_group& group) {
    const service_context& context = group.context();
    if (!context.former_disk || group.is_restoring() || !group.failure().empty() ||
        std::ranges::none_of(group.core().log().members().all(),
                             [&](const member& each) { return each.id.disk == context.former_disk; })) {
        return;
    }
    context.loop.log(
        net::log_level::warning, raft_component, "raft_recovered",
        fmt::format("group {}: this node continues as the only member of a separate cluster", group.name()),
        {{"group", group.name()}});
    group.recover();
}

bool replace_lost_member(hosted_group& group) {
    if (group.core().leading() == nullptr) {
        return false;
    }
    const service_context& context = group.context();
    const entry_log& log = group.core().log();
    const configuration& members = log.members();
    for (const std::vector<member>* const list : {&members.voters, &members.learners}) {
        for (const member& each : *list) {
            const codec::raft_hello* const greeting = context.links.greeting_of(each.id.node);
            // A node with the disk of another member is not admitted. It was probably started under a wrong id, and one
            // disk must never have two votes.
            if (greeting == nullptr || members.has({each.id.node, greeting->disk}) ||
                std::ranges::count(context.links.aliases_in(members), each.id.node) > 0) {
                continue;
            }
            // The old member keeps its place until its successor is promoted, so the quorum never shrinks.
            configuration wanted = members;
            const bool votes = list == &members.voters || each.is_joining;
            place_member(wanted.learners, {{each.id.node, greeting->disk}, each.priority, votes});
            group.core().change(context.loop.now(), 0, std::move(wanted));
            return true;
        }
    }
    return false;
}

} // namespace phoenix::replication::raft
