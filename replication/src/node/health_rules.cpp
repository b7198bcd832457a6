#include "node/health_rules.hpp"

#include <phoenix/codec/detail/session_messages.hpp>

#include "cluster/clock_rules.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <limits>
#include <set>
#include <tuple>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// Shorter lags and differences are part of normal work.
constexpr std::chrono::seconds healthy_lag_max{10};
constexpr std::chrono::seconds healthy_difference_max{60};
/// A smaller distance between the cluster time and the wall clocks may be drift.
constexpr std::chrono::seconds healthy_clock_offset_max{30};

/// Makes one verdict. Its steps run from causes to consequences, which is the order of the problems.
class health_judge {
public:
    health_judge(node_id asked, const health_reports& reports) : reports_(reports) {
        health_.cluster = reports.at(asked).cluster;
        health_.asked = asked;
        health_.guests = {reports.at(asked).linked_guests, reports.at(asked).absent_guests};
        health_.tolerated_failures = std::numeric_limits<std::size_t>::max();
    }

    [[nodiscard]] cluster_health judge() && {
        list_members();
        judge_absence();
        for (const auto& [node, report] : reports_) {
            judge_node(node, report);
        }
        judge_links();
        judge_time();
        protect_relays();
        sort_worst_first(0);
        const std::size_t causes = health_.problems.size();
        judge_groups();
        judge_keyspaces();
        judge_majority();
        judge_lag();
        sort_worst_first(causes);
        summarize();
        return std::move(health_);
    }

private:
    using nodes = std::vector<node_id>;
    /// The lower id comes first.
    using node_pair = std::pair<node_id, node_id>;
    using enum health_level;

    /// The reports about one group or shard, by node.
    template <class Report>
    using views = std::map<node_id, const Report*>;

    /// The nodes of which a majority is needed. `fit` is a subset of `alive`, and that of `all`.
    struct quorum {
        nodes all = {};
        nodes alive = {};
        /// The nodes that can do their part at once.
        nodes fit = {};
        /// For a shard, the replication factor. Its majority refers to that, even if there are fewer members.
        std::size_t factor = 0;
        /// For a shard, the nodes of `alive` that do not serve it yet.
        nodes loading = {};

        [[nodiscard]] std::size_t majority() const noexcept { return std::max(all.size(), factor) / 2 + 1; }

        [[nodiscard]] bool has_majority() const noexcept { return alive.size() >= majority(); }
    };

    // --- Lists of nodes.

    [[nodiscard]] static bool has(const nodes& list, node_id node) {
        return std::ranges::binary_search(list, node);
    }

    [[nodiscard]] static nodes keep_if(nodes list, const std::function<bool(node_id)>& is_kept) {
        std::erase_if(list, std::not_fn(is_kept));
        return list;
    }

    [[nodiscard]] static nodes without(const nodes& list, const nodes& removed) {
        return keep_if(list, [&](node_id node) { return !has(removed, node); });
    }

    /// Returns a text such as "node 3" or "nodes 2, 3".
    [[nodiscard]] static std::string named(const nodes& list) {
        constexpr std::size_t named_max = 8;
        const std::size_t count = std::min(list.size(), named_max);
        return fmt::format("node{} {}{}", list.size() == 1 ? "" : "s",
                           fmt::join(list.data(), list.data() + count, ", "),
                           count < list.size() ? fmt::format(" and {} more", list.size() - count) : "");
    }

    /// Like named(), followed by "is" or "are".
    [[nodiscard]] static std::string subject(const nodes& list) {
        return named(list) + (list.size() == 1 ? " is" : " are");
    }

    [[nodiscard]] bool is_alive(node_id node) const {
        const auto found = reports_.find(node);
        return found != reports_.end() && found->second.phase != node_phase::stopping;
    }

    [[nodiscard]] bool is_open(node_id node) const {
        return is_alive(node) && reports_.at(node).phase == node_phase::open;
    }

    [[nodiscard]] bool can_write(node_id node) const {
        const disk_health disk = reports_.at(node).disk;
        return disk != disk_health::full && disk != disk_health::behind && disk != disk_health::lost;
    }

    // --- The result.

    void add(health_level level, health_area area, node_id node, std::string text) {
        health_.problems.push_back({level, area, node, std::move(text)});
    }

    /// Moves the outages among the problems from `first` on to the front, and otherwise keeps their order.
    void sort_worst_first(std::size_t first) {
        auto next = health_.problems.begin() + static_cast<std::ptrdiff_t>(first);
        for (auto each = next; each != health_.problems.end(); ++each) {
            if (each->level == down) {
                std::rotate(next++, each, each + 1);
            }
        }
    }

    void summarize() {
        if (health_.problems.empty()) {
            health_.summary = health_.members.size() == 1
                                  ? "the only member is healthy"
                                  : fmt::format("all {} members are healthy", health_.members.size());
            return;
        }
        const auto worst = std::ranges::max_element(health_.problems, {}, &cluster_health::problem::level);
        health_.level = worst->level;
        health_.summary = health_.problems.front().text;
        if (worst != health_.problems.begin()) {
            health_.summary += "; " + worst->text;
        }
    }

    // --- Majorities and last copies.

    /// Keeps the first reason. A node that is no member has no entry.
    void forbid_stop(node_id node, std::string reason) {
        const auto found = std::ranges::lower_bound(health_.members, node, {}, &cluster_health::member::id);
        if (found != health_.members.end() && found->id == node && found->may_stop()) {
            found->stop_obstacle = std::move(reason);
        }
    }

    /// Returns the nodes of `list` that would be left without `stopping` and the others that are about to stop.
    [[nodiscard]] nodes remaining(const nodes& list, node_id stopping) const {
        return keep_if(list,
                       [&](node_id node) { return node != stopping && !reports_.at(node).claims_stop; });
    }

    /// Returns the nodes of `list` to which `node` has one of the `links`, and that node itself.
    [[nodiscard]] static nodes neighbours(node_id node, const nodes& list, const std::set<node_pair>& links) {
        return keep_if(
            list, [&](node_id other) { return other == node || links.contains(std::minmax(node, other)); });
    }

    /// Both ends of a detour dial their relay, so a member without an address is none.
    [[nodiscard]] bool can_relay(node_id node) const {
        return is_alive(node) && !known_.at(node).address.empty();
    }

    /// True if one of the nodes has links to enough others. A leader needs links to its majority.
    [[nodiscard]] bool can_gather(std::size_t majority, const nodes& list) const {
        return std::ranges::any_of(
            list, [&](node_id node) { return neighbours(node, list, links_).size() >= majority; });
    }

    /// Lowers the tolerated failures, and keeps the nodes from stopping on which the majority of `what` depends.
    void weigh(const quorum& needed, const std::string& what) {
        const std::size_t spare = needed.fit.size() - std::min(needed.fit.size(), needed.majority());
        // One node with direct links to all others must survive, too.
        const nodes hubs = keep_if(ids_, [&](node_id node) {
            const bool takes_part = std::ranges::count(needed.fit, node) > 0;
            return (takes_part || can_relay(node)) &&
                   neighbours(node, needed.fit, direct_links_) == needed.fit;
        });
        health_.tolerated_failures =
            std::min({health_.tolerated_failures, spare, std::max<std::size_t>(hubs.size(), 1) - 1});
        // Waiting cannot save a majority that is lost already, or one that needs all of its nodes. A silent node may
        // only have missed one deadline, so it is no evidence of such a loss.
        const std::size_t silent = needed.all.size() - without(needed.all, silent_).size();
        if (needed.alive.size() + silent < needed.majority() || needed.all.size() <= needed.majority()) {
            return;
        }
        for (const node_id node : needed.alive) {
            // Only a restart makes such a node fit, so it merely waits for a majority that has the data in memory.
            if (reports_.at(node).disk == disk_health::lost &&
                can_gather(needed.majority(), remaining(without(needed.alive, needed.loading), node))) {
                continue;
            }
            if (const nodes left = remaining(needed.fit, node); left.size() < needed.majority()) {
                forbid_stop(node,
                            fmt::format("{} would lose its majority, since {} down, behind or about to stop",
                                        what, subject(without(without(needed.all, left), {node}))));
            } else if (!can_gather(needed.majority(), left)) {
                forbid_stop(node,
                            fmt::format("{} would lose its majority, since links between {} are missing",
                                        what, named(left)));
            }
        }
    }

    // --- Members.

    /// The reports with the latest list decide.
    void list_members() {
        std::uint64_t latest = 0;
        for (const auto& [node, report] : reports_) {
            latest = std::max(latest, report.list_number);
        }
        for (const auto& [node, report] : reports_) {
            for (const member_report& each : report.members) {
                if (report.list_number == latest) {
                    merge_member(each);
                }
            }
        }
        for (const auto& [node, known] : known_) {
            ids_.push_back(node);
            cluster_health::member& added = health_.members.emplace_back();
            added.id = node;
            added.address = known.address;
            if (const auto found = reports_.find(node); found != reports_.end()) {
                describe_member(found->second, added);
            }
        }
    }

    void merge_member(const member_report& seen) {
        member_report& known = known_.try_emplace(seen.node, seen).first->second;
        known.is_elector = known.is_elector || seen.is_elector;
        known.has_ended = known.has_ended || seen.has_ended;
        known.address = known.address.empty() ? seen.address : known.address;
        known.absence = known.absence.empty() ? seen.absence : known.absence;
    }

    static void describe_member(const health_report& report, cluster_health::member& member) {
        member.address = member.address.empty() ? report.address : member.address;
        member.has_answered = true;
        member.zone = report.zone;
        member.phase = report.phase;
        member.memory_used = report.memory_used;
        member.memory_max = report.memory_max;
        member.disk = report.disk;
        for (const link_report& each : report.links) {
            member.links.push_back({each.peer, each.lag, each.lag_changes, each.roots, each.relay});
        }
    }

    void judge_absence() {
        std::set<node_id> linked;
        for (const auto& [node, report] : reports_) {
            for (const link_report& each : report.links) {
                linked.insert(each.peer);
            }
        }
        const nodes absent = keep_if(ids_, [&](node_id node) { return !reports_.contains(node); });
        silent_ = keep_if(absent, [&](node_id node) { return linked.contains(node); });
        const nodes ended =
            keep_if(without(absent, silent_), [&](node_id node) { return known_.at(node).has_ended; });
        const nodes unreached = without(without(absent, silent_), ended);
        const nodes answered = without(ids_, absent);
        const auto reason_for = [&](const nodes& list) {
            // Since its start, the asked node may never have learned which member has which address.
            const std::string& known = known_.at(list.front()).absence;
            const std::string& why = known.empty() ? reports_.at(health_.asked).unanswered : known;
            return why.empty() ? why : " (" + why + ")";
        };
        const auto add_absent = [&](const nodes& list, const std::string& state) {
            if (!list.empty()) {
                add(degraded, health_area::members, list.front(),
                    fmt::format("{} {}{}", subject(list), state, reason_for(list)));
            }
        };
        // The larger side may be working well, so the smaller one must not blame it.
        const bool is_cut_off = !answered.empty() && unreached.size() > answered.size();
        if (is_cut_off) {
            add(degraded, health_area::links, health_.asked,
                fmt::format("{} cut off from {}, whose state is unknown{}", subject(answered),
                            named(unreached), reason_for(unreached)));
        }
        add_absent(ended, "down");
        add_absent(is_cut_off ? nodes() : unreached, "down or cut off");
        const nodes asked_in_vain =
            keep_if(silent_, [&](node_id node) { return find_link(health_.asked, node) != nullptr; });
        add_absent(asked_in_vain,
                   "linked, but silent: frozen, overloaded, or behind a network that drops packets");
        add_absent(without(silent_, asked_in_vain),
                   fmt::format("unreachable from node {}, but linked to other members", health_.asked));
    }

    void judge_node(node_id node, const health_report& report) {
        if (!codec::is_guest(node) && (!has(ids_, node) || !known_.at(node).is_elector)) {
            add(degraded, health_area::members, node,
                fmt::format("node {} is not a member: it has left, or has not joined yet", node));
        }
        for (const problem_report& each : report.problems) {
            add(each.level, each.area, node, fmt::format("node {} {}", node, each.text));
        }
        if (report.has_undelivered_writes) {
            forbid_stop(node, undelivered_obstacle);
        }
    }

    void judge_time() {
        const std::chrono::seconds lead = std::chrono::round<std::chrono::seconds>(
            wall_clock_lead(health_.members, reports_).value_or(std::chrono::microseconds(0)));
        if (lead.count() != 0) {
            add(degraded, health_area::clocks, node_id(),
                fmt::format(
                    "the cluster time is {} s {} the wall clocks of all members: if these are right, run "
                    "`phoenix-admin correct-time`",
                    std::chrono::abs(lead).count(), lead.count() > 0 ? "behind" : "ahead of"));
        }
    }

    void judge_majority() {
        quorum electors{keep_if(ids_, [&](node_id node) { return known_.at(node).is_elector; })};
        electors.alive = keep_if(electors.all, [&](node_id node) { return is_open(node); });
        electors.fit = keep_if(electors.alive, [&](node_id node) { return can_write(node); });
        weigh(electors, "the cluster");
        if (!electors.has_majority() && reports_.at(health_.asked).list_number != 0) {
            add(down, health_area::members, node_id(),
                fmt::format("the cluster has no majority: {} of its {} members serve", electors.alive.size(),
                            electors.all.size()));
        }
        const nodes open = keep_if(ids_, [&](node_id node) { return is_open(node); });
        for (const node_id node : open) {
            // A lone node needs its disk for the writes that arrive between the yes and the stop.
            const bool is_needed =
                reports_.size() > 1 || !silent_.empty() || reports_.at(node).disk != disk_health::ok;
            if (ids_.size() > 1 && is_needed && remaining(open, node).empty()) {
                forbid_stop(node, "no other node that has loaded the data would be left");
            }
        }
    }

    // --- Links.

    /// Returns null unless `from`, which has answered, reports a link to `to`.
    [[nodiscard]] const link_report* find_link(node_id from, node_id to) const {
        const health_report& report = reports_.at(from);
        const auto found = std::ranges::lower_bound(report.links, to, {}, &link_report::peer);
        return found != report.links.end() && found->peer == to ? &*found : nullptr;
    }

    /// Calls `visit` for each pair of the nodes in `list`, with the lower id first.
    static void for_each_pair(const nodes& list, const std::function<void(node_id, node_id)>& visit) {
        for (auto lower = list.begin(); lower != list.end(); ++lower) {
            std::for_each(lower + 1, list.end(), [&](node_id higher) { visit(*lower, higher); });
        }
    }

    /// Every member dials every other, so each link that is missing or relayed is a problem.
    void judge_links() {
        const auto works = [this](node_id from, node_id to) {
            return find_link(from, to) != nullptr &&
                   std::ranges::count(reports_.at(from).silent_peers, to) == 0;
        };
        std::map<node_id, nodes> broken;
        std::map<std::pair<node_id, node_id>, nodes> relayed; // by the lower end, and the relay
        const nodes answered = keep_if(ids_, [this](node_id node) { return reports_.contains(node); });
        for_each_pair(answered, [&](node_id lower, node_id higher) {
            if (!works(lower, higher) || !works(higher, lower)) {
                broken[lower].push_back(higher);
                return;
            }
            links_.emplace(lower, higher);
            if (const node_id relay =
                    std::max(find_link(lower, higher)->relay, find_link(higher, lower)->relay);
                relay != 0) {
                relayed[{lower, relay}].push_back(higher);
            } else {
                direct_links_.emplace(lower, higher);
            }
        });
        for (const auto& [node, peers] : broken) {
            add(degraded, health_area::links, node,
                fmt::format("node {} has no link to {}, although they are running", node, named(peers)));
        }
        for (const auto& [way, peers] : relayed) {
            add(degraded, health_area::links, way.first,
                fmt::format("node {} reaches {} only through node {}", way.first, named(peers), way.second));
        }
        // Such an address is probably that of an absent member, if there is one.
        if (std::ranges::all_of(health_.members, &cluster_health::member::has_answered)) {
            for (const auto& [node, report] : reports_) {
                if (!report.unanswered.empty()) {
                    add(degraded, health_area::links, node,
                        fmt::format("node {} reaches no node at {}", node, report.unanswered));
                }
            }
        }
    }

    /// Keeps the last node from stopping that has direct links to two members that have none to each other.
    void protect_relays() {
        const nodes alive = keep_if(ids_, [this](node_id node) { return is_alive(node); });
        const nodes candidates = keep_if(alive, [this](node_id node) { return can_relay(node); });
        for_each_pair(alive, [&](node_id lower, node_id higher) {
            if (direct_links_.contains({lower, higher})) {
                return;
            }
            const nodes relays =
                neighbours(higher, neighbours(lower, candidates, direct_links_), direct_links_);
            for (const node_id node : relays) {
                if (remaining(relays, node).empty()) {
                    forbid_stop(
                        node,
                        fmt::format(
                            "no other relay would be left between nodes {} and {}, which have no direct link",
                            lower, higher));
                }
            }
        });
    }

    void judge_lag() {
        std::map<node_id, std::string> problems;
        for (const auto& [node, report] : reports_) {
            for (const link_report& each : report.links) {
                if (each.lag > healthy_lag_max) {
                    problems.try_emplace(each.peer, fmt::format("node {} is {} s behind node {}", each.peer,
                                                                each.lag / std::chrono::seconds(1), node));
                } else if (each.roots == agreement::different && each.roots_age > healthy_difference_max) {
                    problems.try_emplace(each.peer,
                                         fmt::format("node {} has differed from node {} for {} s", each.peer,
                                                     node, each.roots_age / std::chrono::seconds(1)));
                }
            }
        }
        for (const auto& [node, text] : problems) {
            add(degraded, health_area::links, node, text);
        }
    }

    // --- Raft groups.

    /// A problem without its subject. Thousands of groups or shards may have the same one.
    using finding = std::tuple<health_level, node_id, std::string>;

    void judge_groups() {
        std::map<std::string, views<group_report>> groups;
        for (const auto& [node, report] : reports_) {
            for (const group_report& each : report.groups) {
                groups[each.name][node] = &each;
            }
        }
        std::map<finding, std::size_t> counts;
        std::vector<std::pair<std::string, finding>> firsts;
        for (const auto& [name, seen] : groups) {
            for (const finding& each : judge_group(name, seen)) {
                if (counts[each]++ == 0) {
                    firsts.emplace_back(name, each);
                }
            }
        }
        for (const auto& [name, each] : firsts) {
            const auto& [level, node, text] = each;
            add(level, health_area::raft, node,
                fmt::format("the Raft group {}{} {}", name,
                            counts[each] > 1 ? fmt::format(" (and {} more)", counts[each] - 1) : "", text));
        }
    }

    [[nodiscard]] std::vector<finding> judge_group(const std::string& name, const views<group_report>& seen) {
        const auto newest = std::ranges::max_element(seen, {}, [](const auto& each) {
            const group_report& own = *each.second;
            return std::tuple(!own.voters.empty(), own.term, own.leader == each.first, own.last_entry);
        });
        const group_report& latest = *newest->second;
        std::vector<finding> found;
        if (!latest.voters.empty()) {
            const quorum voters = quorum_of(latest.voters, seen);
            const quorum old_voters = quorum_of(latest.old_voters, seen);
            const node_id leader = latest.leader == newest->first ? latest.leader : node_id();
            health_.groups.push_back({name, leader, latest.term, voters.all, voters.fit});
            weigh(voters, "the Raft group " + name);
            if (!old_voters.all.empty()) {
                weigh(old_voters, "the Raft group " + name);
            }
            const quorum& worst = old_voters.all.empty() || old_voters.has_majority() ? voters : old_voters;
            if (const nodes missing = without(worst.all, worst.alive); !missing.empty()) {
                found.emplace_back(worst.has_majority() ? degraded : down, missing.front(),
                                   fmt::format("{}reaches {} of {} voters, and lacks {}",
                                               worst.has_majority() ? "" : "has no majority: it ",
                                               worst.alive.size(), worst.all.size(), named(missing)));
            }
        }
        protect_last_copy(name, seen);
        const bool commits = std::ranges::any_of(
            seen, [](const auto& each) { return each.second->can_vote && each.second->obstacle.empty(); });
        for (const auto& [node, own] : seen) {
            // A program may open a group that it never creates or uses.
            const bool is_expected = !latest.voters.empty() || own->fails_requests || own->may_hide_data;
            if (!own->obstacle.empty() && is_expected && is_open(node)) {
                found.emplace_back(own->fails_requests || !commits ? down : degraded, node,
                                   fmt::format("does not commit on node {}: {}", node, own->obstacle));
            }
            if (!own->alarm.empty()) {
                found.emplace_back(degraded, node,
                                   fmt::format("raises an alarm on node {}: {}", node, own->alarm));
            }
        }
        return found;
    }

    /// Once its last copy is gone, a group looks like a new one, and bootstrap_expect would create it empty.
    void protect_last_copy(const std::string& name, const views<group_report>& seen) {
        const nodes copies = keep_if(ids_, [&](node_id node) {
            return is_alive(node) && seen.contains(node) && !seen.at(node)->voters.empty();
        });
        for (const node_id node : copies) {
            if (ids_.size() > 1 && seen.at(node)->is_in_memory && remaining(copies, node).empty()) {
                forbid_stop(node,
                            fmt::format("it has the last copy of the Raft group {}, and no disk: wait until "
                                        "another member has it, or recover the group here",
                                        name));
            }
        }
    }

    [[nodiscard]] quorum quorum_of(const nodes& voters, const views<group_report>& seen) const {
        quorum made{voters};
        made.alive = keep_if(voters, [&](node_id node) {
            return is_alive(node) && seen.contains(node) && seen.at(node)->can_vote;
        });
        // On a full disk, the test passes until the last segment has filled up.
        made.fit = keep_if(made.alive,
                           [&](node_id node) { return seen.at(node)->obstacle.empty() && can_write(node); });
        return made;
    }

    // --- Shards.

    void judge_keyspaces() {
        std::map<std::string, std::map<std::uint32_t, views<shard_report>>> spaces;
        std::map<std::string, const keyspace_report*> settings;
        for (const auto& [node, report] : reports_) {
            for (const keyspace_report& part : report.keyspaces) {
                settings[part.name] = &part;
                std::uint32_t number = part.first_shard;
                for (const shard_report& each : part.shards) {
                    spaces[part.name][number++][node] = &each;
                }
            }
        }
        for (const auto& [name, shards] : spaces) {
            health_.keyspaces.push_back({name, settings.at(name)->factor});
            std::map<finding, std::size_t> counts;
            for (const auto& [number, seen] : shards) {
                ++counts[judge_shard(fmt::format("shard {} of the keyspace {}", number, name), seen,
                                     settings.at(name)->is_cache)];
            }
            for (const auto& [each, count] : counts) {
                if (const auto& [level, node, text] = each; level != ok) {
                    add(level, health_area::shards, node,
                        fmt::format("the keyspace {} {} for {} of its {} shards", name, text, count,
                                    shards.size()));
                }
            }
        }
    }

    /// Appends the shard to the last keyspace of the result.
    [[nodiscard]] finding judge_shard(const std::string& name, const views<shard_report>& seen,
                                      bool is_cache) {
        const auto newest = std::ranges::max_element(seen, {}, [&](const auto& each) {
            const health_report& report = reports_.at(each.first);
            return std::tuple(!each.second->replicas.empty(), report.list_number,
                              report.phase == node_phase::open);
        });
        quorum replicas{.all = newest->second->replicas, .factor = health_.keyspaces.back().factor};
        replicas.alive =
            keep_if(replicas.all, [&](node_id node) { return is_alive(node) && seen.contains(node); });
        const nodes serving =
            keep_if(replicas.alive, [&](node_id node) { return seen.at(node)->role == shard_role::holding; });
        replicas.loading = without(replicas.alive, serving);
        replicas.fit = keep_if(serving, [&](node_id node) { return can_write(node); });
        health_.keyspaces.back().shards.push_back({replicas.all, serving});
        weigh(replicas, name);
        // During a move, a former replica may have the only complete copy.
        nodes copies;
        for (const auto& [node, own] : seen) {
            if (is_alive(node) && (own->role == shard_role::holding || own->role == shard_role::leaving)) {
                copies.push_back(node);
            }
        }
        for (const node_id node : copies) {
            if (!remaining(copies, node).empty()) {
                continue;
            }
            if (!without(replicas.all, {node}).empty()) {
                const nodes stopping = without(copies, {node});
                forbid_stop(
                    node,
                    fmt::format("no other copy of {} would be left{}", name,
                                stopping.empty() ? "" : ", since " + subject(stopping) + " about to stop"));
            } else if (reports_.at(node).disk == disk_health::none && !is_cache && ids_.size() > 1) {
                forbid_stop(node,
                            "the only copy of " + name + " is not on a disk: let the node leave instead");
            }
        }
        for (const auto& [node, own] : seen) {
            if (own->lost_with != 0 && serving.empty()) {
                return {
                    down, own->lost_with,
                    fmt::format("has lost the last copy (to go on, stop node {0}, run `phoenix-admin members "
                                "remove {0} --accept-loss`, and start it again empty)",
                                own->lost_with)};
            }
        }
        if (copies.empty()) {
            return {down, node_id(), replicas.alive.empty() ? "has no copy" : "has no copy that has loaded"};
        }
        if (!replicas.has_majority()) {
            // The copies still serve the level `local`, which is all that many programs need.
            return {degraded, node_id(), "has no majority"};
        }
        return {serving.size() < replicas.all.size() ? degraded : ok, node_id(), "lacks a loaded copy"};
    }

    const health_reports& reports_;
    /// The members, with all that the reports say about each; and their ids.
    std::map<node_id, member_report> known_;
    nodes ids_;
    /// The members that are linked to one that has answered, but have not answered themselves.
    nodes silent_;
    /// The links between members that both ends have reported, and those of them that need no relay.
    std::set<node_pair> links_;
    std::set<node_pair> direct_links_;
    cluster_health health_;
};

} // namespace

std::expected<std::chrono::microseconds, std::string>
wall_clock_lead(const std::vector<cluster_health::member>& members, const health_reports& reports) {
    std::vector<std::pair<std::chrono::microseconds, node_id>> leads;
    for (const cluster_health::member& each : members) {
        const auto found = reports.find(each.id);
        if (found == reports.end()) {
            return std::unexpected(
                fmt::format("node {} has not answered: start it, or remove it from the members", each.id));
        }
        if (found->second.is_time_provisional) {
            return std::unexpected(fmt::format("the time of node {} is provisional: try again", each.id));
        }
        leads.emplace_back(-found->second.clock_offset, each.id);
    }
    if (leads.empty()) {
        return std::unexpected("the cluster has no members yet");
    }
    std::ranges::sort(leads);
    if (const auto spread = leads.back().first - leads.front().first; spread > clock_tolerance) {
        return std::unexpected(fmt::format("expected wall clocks that agree within {} s, found that of node "
                                           "{} {} s ahead of that of node {}: "
                                           "set the clocks",
                                           clock_tolerance / std::chrono::seconds(1), leads.back().second,
                                           std::chrono::ceil<std::chrono::seconds>(spread).count(),
                                           leads.front().second));
    }
    const std::chrono::microseconds median = leads[(leads.size() - 1) / 2].first;
    return std::chrono::abs(median) > healthy_clock_offset_max ? median : std::chrono::microseconds(0);
}

cluster_health judge_health(node_id asked, const health_reports& reports) {
    return health_judge(asked, reports).judge();
}

} // namespace phoenix::replication::detail
