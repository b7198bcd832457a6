#include <phoenix/replication/shard/gc/absence_monitor.hpp>

#include <phoenix/replication/core/identity.hpp>
#include <phoenix/replication/shard/progress/progress_queries.hpp>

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
    const bool is_due = check_due_ <= now;
    if (is_due) {
        check_unknown_nodes(out);
        find_absent(now);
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
    context_.objects.set_absence_error({});
}

std::vector<node_id> absence_monitor::absent() const {
    const auto ids = std::views::keys(absent_);
    return {ids.begin(), ids.end()};
}

void absence_monitor::await_unknown_nodes(std::function<std::size_t()> named_nodes) noexcept {
    if (!context_.options.is_enabled) {
        // serve() is never called, so the wait would not end.
        return;
    }
    named_nodes_ = std::move(named_nodes);
    context_.delta.acks().set_may_miss_members(true);
    recheck();
}

void absence_monitor::check_unknown_nodes(protocol_output& out) {
    ack_exchange& acks = context_.delta.acks();
    if (!named_nodes_) {
        return;
    }
    const member_list& members = acks.members();
    const std::uint64_t named = named_nodes_();
    const std::uint64_t known = members.rows().size() - members.rows().count(members.self());
    if (members.configured().empty() && named > known) {
        if (context_.objects.is_time_provisional() || !(is_above_bound() || is_short_of_memory())) {
            return;
        }
        out.log(net::log_level::warning, "unknown_peers_skipped",
                fmt::format("expiry no longer waits for peers that have never answered: expected {} other "
                            "nodes, found {}: start them, or remove their addresses",
                            named, known),
                {{"named", named}, {"known", known}});
    }
    named_nodes_ = nullptr;
    acks.set_may_miss_members(false);
}

void absence_monitor::find_absent(net::monotonic_time now) {
    const ack_exchange& acks = context_.delta.acks();
    std::map<node_id, net::monotonic_time> found;
    bool are_all_linked = true;
    for (const node_id node : awaited_members(acks.peers(), acks.members())) {
        are_all_linked = are_all_linked && acks.neighbours().is_linked(node);
        if (!acks.neighbours().is_reachable(now, node)) {
            const auto known = absent_.find(node);
            found.emplace(node, known != absent_.end() ? known->second : now);
        }
    }
    if (found.empty() && (!named_nodes_ || !absent_.empty())) {
        reset();
    }
    absent_ = std::move(found);
    check_due_ =
        are_all_linked && !named_nodes_ ? net::no_deadline : net::later(now, context_.options.interval);
}

bool absence_monitor::measure_excess(net::monotonic_time now) {
    static_cast<void>(census_.count_pinned(now));
    return is_above_bound() || is_short_of_memory();
}

bool absence_monitor::is_above_bound() {
    return is_above_bound(census_.pinned_bytes() > 0 ? census_.pinned_bytes_of_node() : 0);
}

bool absence_monitor::keeps_too_many_changes() {
    return !context_.delta.acks().members().is_cluster() && !context_.delta.unsent().empty() &&
           is_above_bound(census_.pinned_bytes_of_node() + census_.unsent_bytes_of_node());
}

bool absence_monitor::is_above_bound(std::size_t pinned) {
    if (context_.options.pinned_bytes_max != 0) {
        return pinned > context_.options.pinned_bytes_max;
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
    const std::size_t limit = context_.memory_max;
    return limit != 0 && census_.pinned_bytes() > 0 && census_.pinned_bytes_of_node() > limit / 64 &&
           census_.used_bytes() > limit / 4 * 3;
}

void absence_monitor::judge(net::monotonic_time now, protocol_output& out) {
    const gc_options& options = context_.options;
    const bool is_exceeded = is_above_bound();
    exceeded_since_ = is_exceeded ? std::min(exceeded_since_, now) : net::no_deadline;

    const bool has_waited = now - std::ranges::min(std::views::values(absent_)) >= options.absence_min;
    const bool may_exclude = options.on_absence == absence_policy::exclude;
    const bool is_majority =
        !is_in_minority_ && context_.delta.acks().members().is_majority_without(absent());
    needs_exclusion_ = may_exclude && is_majority &&
                       ((has_waited && (is_exceeded || keeps_too_many_changes())) || is_short_of_memory());
    // A provisional time may be ahead, and make live objects look expired.
    if (!needs_exclusion_ || context_.objects.is_time_provisional()) {
        request_ = 0;
    } else if (request_ == 0) {
        request_ = context_.barrier.ask();
    }

    // A program that measures its memory may use all of it, and refuses writes by itself.
    const bool is_limited_by_program = census_.has_gauge() && context_.memory_max != 0;
    const bool is_stuck = !is_majority && net::later(exceeded_since_, options.absence_min) <= now;
    if (is_exceeded && has_waited && (!may_exclude || (is_stuck && !is_limited_by_program))) {
        refuse_writes(out);
    } else if (std::exchange(is_refusing_, false)) {
        context_.objects.set_absence_error({});
    }
}

void absence_monitor::count_answers(net::monotonic_time now, protocol_output& out) {
    const auto unreachable = context_.barrier.find_unreachable(request_);
    if (!unreachable) {
        return;
    }
    request_ = 0;
    if (!context_.delta.acks().members().is_majority_without(*unreachable)) {
        return;
    }
    const bool is_urgent = is_short_of_memory() && census_.used_bytes() > context_.memory_max / 8 * 7;
    const std::size_t bytes = census_.pinned_bytes() + context_.delta.unsent().bytes();
    for (const node_id node : *unreachable) {
        // A member that has only just gone may merely be restarting.
        const auto found = absent_.find(node);
        if (found == absent_.end() || (now - found->second < context_.options.absence_min && !is_urgent)) {
            continue;
        }
        out.log(
            net::log_level::info, "excluding_member",
            fmt::format("node {} pins {} bytes of expired, removed and unsent data, and a majority of the "
                        "members cannot reach it",
                        node, bytes),
            {{"peer", node}, {"bytes", bytes}});
        context_.members.exclude(node);
    }
}

void absence_monitor::refuse_writes(protocol_output& out) {
    const std::string reason =
        fmt::format("{} bytes of expired and removed data cannot be freed in the absence of {}{}: bring the "
                    "absent members back, or remove them from the member list",
                    census_.pinned_bytes(), describe_nodes(absent()),
                    context_.options.on_absence == absence_policy::exclude
                        ? ", and the remaining members are not a majority"
                        : ", and the absence policy is to refuse writes");
    context_.objects.set_absence_error(reason);
    if (!std::exchange(is_refusing_, true)) {
        out.log(net::log_level::error, "members_absent", "this node refuses writes, because " + reason,
                {{"reason", reason}});
    }
}

void absence_monitor::describe(net::monotonic_time now, gc_status& status) const {
    status.pinned_bytes += census_.pinned_bytes();
    status.absent = absent();
    status.excluded = context_.delta.acks().members().excluded();
    if (!absent_.empty() && status.pinned_bytes > 0 && status.blocked_by == 0) {
        status.blocked_by = absent_.begin()->first;
        status.waiting = now - absent_.begin()->second;
    }
}

} // namespace phoenix::replication
