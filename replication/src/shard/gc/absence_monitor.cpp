#include "shard/gc/absence_monitor.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include "shard/progress/progress_queries.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <string>

namespace phoenix::replication {

namespace {

/// The lowest bound on pinned data for a node without a memory limit.
constexpr std::size_t unlimited_pinned_bytes = 64UL * 1024 * 1024;

} // namespace

net::monotonic_time absence_monitor::serve(net::monotonic_time now, protocol_output& out) {
    // Writes can fill the rest of the memory within one interval. They also cause ticks, so this needs no timer.
    const bool is_due = check_due_ <= now ||
                        (check_due_ != net::no_deadline && hurried_check_due_ <= now && census_.is_short());
    if (is_due) {
        hurried_check_due_ = net::later(now, census_.hurried_pause());
        check_unknown_nodes(out);
        find_absent(now);
    }
    if (cluster_ != nullptr && (is_due || evidence_.request != 0)) {
        catch_up();
    }
    if (absent_.empty() && !named_nodes_) [[likely]] {
        return check_due_;
    }
    const net::monotonic_time census_due = census_.count_pinned(now);
    if (is_due && !absent_.empty()) {
        judge(now, out);
    }
    if (request_ != 0) {
        count_answers(now, out);
    }
    return std::max(now, std::min(check_due_, census_due));
}

void absence_monitor::reset() noexcept {
    census_.forget_pinned();
    absent_.clear();
    check_due_ = {};
    exceeded_since_ = net::no_deadline;
    request_ = 0;
    needs_exclusion_ = false;
    is_refusing_ = false;
    objects_.set_absence_error({});
}

std::vector<node_id> absence_monitor::absent() const {
    const auto ids = std::views::keys(absent_);
    return {ids.begin(), ids.end()};
}

void absence_monitor::await_unknown_nodes(std::function<std::size_t()> named_nodes) noexcept {
    if (!options_.is_enabled) {
        // serve() is never called, so the wait would not end.
        return;
    }
    named_nodes_ = std::move(named_nodes);
    acks_.set_may_miss_members(true);
    recheck();
}

void absence_monitor::check_unknown_nodes(protocol_output& out) {
    if (!named_nodes_) {
        return;
    }
    const std::uint64_t named = named_nodes_();
    const std::uint64_t known = members_.rows().size() - members_.rows().count(members_.self());
    if (members_.configured().empty() && named > known) {
        if (objects_.is_time_provisional() || !(is_above_bound() || is_short_of_memory())) {
            return;
        }
        out.log(net::log_level::warning, "unknown_peers_skipped",
                fmt::format("expiry no longer waits for peers that have never answered: expected {} other "
                            "nodes, found {}: start them, or remove their addresses",
                            named, known),
                {{"named", named}, {"known", known}});
    }
    named_nodes_ = nullptr;
    acks_.set_may_miss_members(false);
}

void absence_monitor::find_absent(net::monotonic_time now) {
    std::map<node_id, net::monotonic_time> found;
    bool are_all_linked = true;
    for (const node_id node : awaited_members(acks_.peers(), members_)) {
        are_all_linked = are_all_linked && acks_.neighbours().is_linked(node);
        if (!acks_.neighbours().is_reachable(now, node)) {
            const auto known = absent_.find(node);
            found.emplace(node, known != absent_.end() ? known->second : now);
        }
    }
    if (found.empty() && (!named_nodes_ || !absent_.empty())) {
        reset();
    }
    absent_ = std::move(found);
    check_due_ = are_all_linked && !named_nodes_ ? net::no_deadline : net::later(now, options_.interval);
}

bool absence_monitor::measure_excess(net::monotonic_time now) {
    static_cast<void>(census_.count_pinned(now));
    return is_above_bound() || is_short_of_memory();
}

bool absence_monitor::is_above_bound() {
    return is_above_bound(census_.pinned_bytes() > 0 ? census_.pinned_bytes_of_node() : 0);
}

std::size_t absence_monitor::kept_bytes() const noexcept {
    return census_.pinned_bytes_of_node() + census_.unsent_bytes_of_node();
}

bool absence_monitor::is_above_bound(std::size_t pinned) {
    if (const std::size_t bound = pinned_bytes_max(); bound != 0) {
        return pinned > bound;
    }
    if (pinned <= unlimited_pinned_bytes) {
        return false;
    }
    if (!census_.live_bytes()) {
        census_.request_full_pass();
    }
    return pinned > census_.live_bytes().value_or(pinned);
}

bool absence_monitor::is_short_of_memory() const {
    return census_.is_short() && kept_bytes() > census_.memory_max() / 64;
}

void absence_monitor::judge(net::monotonic_time now, protocol_output& out) {
    const bool has_waited = now - std::ranges::min(std::views::values(absent_)) >= options_.absence_min;
    const bool may_exclude = options_.on_absence == absence_policy::exclude;
    const bool is_majority = (cluster_ != nullptr ? *cluster_ : *this).has_majority();
    const bool is_short = is_short_of_memory();
    needs_exclusion_ =
        may_exclude && is_majority && (is_short || (has_waited && is_above_bound(kept_bytes())));
    // A provisional time may be ahead, and make live objects look expired.
    const bool is_needed = needs_exclusion_ && !objects_.is_time_provisional();
    bool is_blocked_by_copies = false;
    if (cluster_ != nullptr) {
        const bool is_pending = follow_cluster(now, is_needed && has_waited);
        is_blocked_by_copies = may_exclude && is_majority && !is_pending;
    } else if (!is_needed) {
        request_ = 0;
    } else if (request_ == 0) {
        request_ = barriers_.ask();
    }

    // A shard that cannot go on serves while there is memory, and leaves the last quarter to those that can.
    const bool is_exceeded = is_blocked_by_copies && census_.memory_max() != 0
                                 ? is_short && census_.pinned_bytes() > 0
                                 : is_above_bound();
    const bool is_blocked = !is_majority || is_blocked_by_copies;
    exceeded_since_ = is_exceeded && (is_blocked || cluster_ == nullptr) ? std::min(exceeded_since_, now)
                                                                         : net::no_deadline;
    const bool is_stuck =
        is_blocked && has_waited && net::later(exceeded_since_, options_.absence_min) <= now;
    // A program that measures its memory may use all of it, and refuses writes by itself.
    const bool is_limited_by_program = census_.has_gauge() && census_.memory_max() != 0;
    if (is_exceeded && has_waited && !may_exclude) {
        refuse_writes("the absence policy is to refuse writes", out);
    } else if (is_stuck && is_blocked_by_copies) {
        refuse_writes("they are linked to other nodes, or may have gone on without this copy", out);
    } else if (is_stuck && !is_limited_by_program) {
        refuse_writes("the remaining members are not a majority", out);
    } else if (std::exchange(is_refusing_, false)) {
        objects_.set_absence_error({});
    }
}

// --- The cluster.

bool absence_monitor::has_majority() const {
    return members_.is_majority_without(absent());
}

void absence_monitor::count_answers(net::monotonic_time now, protocol_output& out) {
    const auto unreachable = barriers_.find_unreachable(request_);
    if (!unreachable) {
        return;
    }
    request_ = 0;
    // Without a majority, both sides of a partition could collect. Each would then be stale for the other.
    if (!members_.is_majority_without(*unreachable)) {
        return;
    }
    const bool is_urgent = is_short_of_memory() && census_.used_bytes() > census_.critical_bytes();
    const std::size_t bytes = kept_bytes();
    for (const node_id node : *unreachable) {
        // A member that has only just gone may merely be restarting.
        const auto found = absent_.find(node);
        if (found == absent_.end() || (now - found->second < options_.absence_min && !is_urgent)) {
            continue;
        }
        out.log(
            net::log_level::info, "excluding_member",
            fmt::format("node {} pins {} bytes of expired, removed and unsent data, and a majority of the "
                        "members cannot reach it",
                        node, bytes),
            {{"peer", node}, {"bytes", bytes}});
        exchange_.exclude(node);
    }
}

bool absence_monitor::confirm_exclusions() {
    const std::uint64_t arrivals = members_.arrivals();
    if (evidence_.request == 0 || evidence_.subject != arrivals) {
        evidence_ = {arrivals, barriers_.ask()};
    }
    return barriers_.has_passed(evidence_.request);
}

// --- Placed shards.

std::uint32_t absence_monitor::required_catch_up(node_id node) const {
    const auto& rows = members_.cluster().rows();
    const auto row = rows.find(node);
    return static_cast<std::uint32_t>(1 +
                                      (row != rows.end() ? row->second.listing + row->second.exclusion : 0));
}

bool absence_monitor::has_caught_up() const {
    return has_caught_up(members_.self());
}

bool absence_monitor::has_caught_up(node_id node) const {
    const auto& rows = members_.rows();
    const auto row = rows.find(node);
    return row != rows.end() && row->second.caught_up >= required_catch_up(node);
}

bool absence_monitor::has_heard_of_all_removals(std::uint64_t request) const {
    const auto passes_on = [&](const auto& each) {
        const node_id node = each.second.peer.node;
        return each.second.phase == codec::node_phase::open && barriers_.answer_of(node) >= request &&
               has_caught_up(node);
    };
    // One copy that has caught up is enough, or a shard that moves beside a dead member could never go on without it. A
    // majority of the cluster would know if that copy had been excluded.
    return barriers_.has_passed(request) ||
           (cluster_->has_majority() && std::ranges::any_of(acks_.links(), passes_on));
}

void absence_monitor::catch_up() {
    if (has_caught_up()) {
        evidence_ = {};
        return;
    }
    const std::uint32_t required = required_catch_up(members_.self());
    const bool has_passed = evidence_.subject == required && has_heard_of_all_removals(evidence_.request);
    // A new copy that has only its own writes cannot have data that another copy has removed.
    const auto is_own = [this](const auto& each) {
        return each.replica == objects_.self();
    };
    const bool is_new = members_.rows().at(members_.self()).caught_up == 0;
    if ((is_new && std::ranges::all_of(acks_.joined(), is_own)) || (has_passed && evidence_.is_second)) {
        evidence_ = {};
        exchange_.merge({.node = members_.self(), .caught_up = required});
    } else if (has_passed || evidence_.subject != required) {
        // The second barrier puts the data that the first has brought on this node's disk.
        evidence_ = {required, barriers_.ask(), has_passed};
    }
}

bool absence_monitor::follow_cluster(net::monotonic_time now, bool is_needed) {
    const member_list& cluster = members_.cluster();
    bool is_pending = true;
    for (const node_id node : absent()) {
        const bool is_excluded = std::ranges::binary_search(cluster.excluded(), node);
        // The cluster takes no vote on these two kinds of nodes.
        const bool is_dispensable = !cluster.is_listed(node) || std::ranges::count(without_data_, node) > 0;
        if (has_caught_up() &&
            ((is_excluded && cluster_->confirm_exclusions()) || (is_dispensable && is_needed))) {
            exchange_.exclude(node);
        } else if (has_caught_up() && is_excluded && is_needed) {
            // The cluster's barrier takes a moment, and its end causes no tick here.
            check_due_ = std::min(check_due_, net::later(now, options_.interval / 10));
        }
        is_pending = is_pending && (cluster_->absent_.contains(node) ||
                                    (has_caught_up() && (is_excluded || is_dispensable)));
    }
    return is_pending;
}

// --- Refusals and the status.

void absence_monitor::refuse_writes(std::string_view obstacle, protocol_output& out) {
    const std::string reason = fmt::format(
        "{} bytes of expired and removed data cannot be freed in the absence of {}, and {}: bring "
        "the absent members back, or remove them from the member list",
        census_.pinned_bytes(), describe_nodes(absent()), obstacle);
    objects_.set_absence_error(reason);
    if (!std::exchange(is_refusing_, true)) {
        out.log(net::log_level::error, "members_absent", "this node refuses writes, because " + reason,
                {{"reason", reason}});
    }
}

void absence_monitor::describe(net::monotonic_time now, gc_status& status) const {
    status.pinned_bytes += census_.pinned_bytes();
    status.absent = absent();
    status.excluded = members_.excluded();
    if (!absent_.empty() && status.pinned_bytes > 0 && status.blocked_by == 0) {
        status.blocked_by = absent_.begin()->first;
        status.waiting = now - absent_.begin()->second;
    }
}

} // namespace phoenix::replication
