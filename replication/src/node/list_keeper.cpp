#include "node/list_keeper.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "cluster/list_rules.hpp"
#include "raft/consensus/consensus.hpp"
#include "raft/group/member_plan.hpp"
#include "transport/protocol_host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <system_error>
#include <tuple>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// Returns the time limit for a request of the leader, so that a silent node does not hold up other changes for long.
[[nodiscard]] net::nanoseconds keeper_timeout(const raft::group& group) noexcept {
    constexpr net::nanoseconds least = std::chrono::seconds(1);
    return group.core() != nullptr ? std::max(least, 3 * group.core()->election_timeout()) : least;
}

/// A recovered group skips at least this many numbers. The lost voters may have committed lists that the survivor has
/// never seen, and no number may be used for two lists.
constexpr std::uint64_t numbers_skipped = 1'000'000;

/// Each entry is a whole list, so a snapshot costs no more than an entry. With the usual thresholds, the outdated lists
/// of years would stay in memory.
constexpr std::size_t list_log_bytes = 64UL * 1024;

[[nodiscard]] bool is_sole_voter(const raft::group_status& in) noexcept {
    return in.members.voters.size() == 1 && !in.members.is_joint() && in.members.is_voter(in.self);
}

} // namespace

codec::raft_member_list read_list(std::span<const std::byte> payload) {
    const codec::frame aligned =
        codec::frame::of(codec::raft_member_list::kind, codec::lane::control, payload);
    try {
        auto list = codec::decode<codec::raft_member_list>(aligned.payload(), {});
        check_list(list);
        return list;
    } catch (const std::system_error& e) {
        throw_error(errc::unreadable_data, e.what());
    }
}

list_keeper::list_keeper(net::loop& owner, raft::raft_service& service, list_exchange& exchange)
    : loop_(owner), exchange_(exchange), service_(service), options_(service.options()),
      group_(service.open(group_name, *this)) {
    group_.follow_members(0); // serve() does that, in step with the changes of the list
    service.limit_log(group_name, list_log_bytes);
}

// --- The state.

void list_keeper::validate(std::span<const std::byte> data) const {
    std::ignore = read_list(data);
}

std::vector<std::byte> list_keeper::apply(const raft::command& next) {
    codec::raft_member_list list;
    try {
        list = read_list(next.data);
    } catch (const std::system_error&) {
        return {}; // a faulty leader has declared it committed; later lists must still take effect
    }
    if (list.number <= number_ || list.number > number_ + list_lead_max) {
        return {};
    }
    number_ = list.number;
    committed_by_ = list.group;
    encoded_.assign(next.data.begin(), next.data.end());
    exchange_.offer(list);
    return {std::byte{1}};
}

void list_keeper::snapshot(crdt::byte_writer& out) const {
    out.write_varint(encoded_.size());
    out.write_raw(encoded_);
}

void list_keeper::restore(crdt::byte_reader& in) {
    const std::span<const std::byte> saved = in.read_raw(in.read_count(1, "bytes of a member list"));
    const codec::raft_member_list list = saved.empty() ? codec::raft_member_list() : read_list(saved);
    number_ = list.number;
    committed_by_ = list.group;
    encoded_.assign(saved.begin(), saved.end());
    exchange_.offer(list);
}

net::task<result<std::uint64_t>> list_keeper::commit(codec::raft_member_list next, net::nanoseconds timeout) {
    next.checksum = codec::checksum_of(next);
    const codec::frame encoded = codec::encode(next);
    std::vector<std::byte> command(encoded.payload().begin(), encoded.payload().end());
    const result<raft::receipt> found = co_await group_.propose_if_leading(std::move(command), timeout);
    if (!found) {
        co_return result<>(found);
    }
    if (found.value.reply.empty()) {
        co_return result<>::rejected(errc::conflict, "the list has changed meanwhile");
    }
    co_return result<std::uint64_t>::ok(next.number);
}

// --- Bootstrapping and recovering.

net::task<result<std::uint64_t>> list_keeper::bootstrap(net::nanoseconds timeout) {
    if (std::exchange(is_bootstrapping_, true)) {
        co_return result<>::rejected(errc::busy, "this node is bootstrapping a list already");
    }
    const scope_exit guard([this] { is_bootstrapping_ = false; });
    co_await service_.until_started(group_name, timeout);
    co_await discard_lost_group(timeout);
    std::string obstacle = exchange_.bootstrap_obstacle();
    if (obstacle.empty()) {
        // The group exists already if an earlier bootstrapping was interrupted.
        if (status().members.voters.empty()) {
            // All peers and members have said that they have no list. They may have the remains of a lost group.
            co_await group_.force_bootstrap();
        }
        co_await or_throw(group_.catch_up(timeout));
        obstacle = exchange_.bootstrap_obstacle();
    }
    if (!obstacle.empty()) {
        co_return result<>::rejected(errc::unavailable, obstacle);
    }
    co_return co_await commit_first(timeout);
}

net::task<> list_keeper::finish_bootstrap() {
    const bool is_up_to_date = co_await attempt(or_throw(group_.catch_up(keeper_timeout(group_))));
    if (is_up_to_date && exchange_.latest().number == 0) {
        const result<std::uint64_t> made = co_await commit_first(keeper_timeout(group_));
        if (!made.is_ok()) {
            log_delay(made.reason, net::log_level::warning);
        }
    }
}

net::task<result<std::uint64_t>> list_keeper::commit_first(net::nanoseconds timeout) {
    codec::raft_member_list first = exchange_.draft_first();
    // The other initial members must keep their votes until they have sent their own rows.
    for (const raft::member& each : status().members.all()) {
        if (each.id.node != exchange_.self()) {
            put_row(first, joining_row(first, {.node = each.id.node, .can_vote = true}));
        }
    }
    if (first.rows.size() > list_rows_max || count_members(first) > list_members_max) {
        co_return result<>::rejected(
            errc::limit_exceeded,
            fmt::format("expected at most {} members, and {} nodes with the former members", list_members_max,
                        list_rows_max));
    }
    first.cluster_id = first.group = status().members.cluster_id;
    first.number = 1;
    co_return co_await commit(std::move(first), timeout);
}

net::task<> list_keeper::discard_lost_group(net::nanoseconds timeout) {
    const raft::group_status now = status();
    const bool has_data = !now.members.voters.empty() || now.term != raft::term();
    if (!has_data || is_sole_voter(now) || !exchange_.bootstrap_obstacle().empty()) {
        co_return;
    }
    // All members are linked. So if the group still has a majority, it answers, and supplies its list.
    const bool is_alive = co_await attempt(or_throw(group_.catch_up(2 * keeper_timeout(group_))));
    if (!is_alive && exchange_.bootstrap_obstacle().empty()) {
        co_await group_.discard(timeout);
    }
}

bool list_keeper::is_recovering() const {
    const raft::group_status now = status();
    return is_sole_voter(now) && (now.applied != now.last || committed_by_ == exchange_.latest().group);
}

net::task<result<std::uint64_t>> list_keeper::recover(net::nanoseconds timeout) {
    // The group has a new cluster id already if an earlier recovery was interrupted.
    if (!status().is_leader() || status().members.cluster_id == exchange_.latest().group) {
        group_.recover();
        group_.prefer_cluster_id(0);
    }
    co_await or_throw(group_.catch_up(timeout));
    codec::raft_member_list next = exchange_.latest();
    next.group = status().members.cluster_id;
    // The random cluster id keeps two survivors that both recover from choosing the same number.
    next.number = (next.number / numbers_skipped + 2 + next.group % 1'000'000) * numbers_skipped;
    co_return co_await commit(std::move(next), timeout);
}

// --- The leader.

bool list_keeper::leads() const {
    const raft::group_status now = status();
    return now.is_leader() && now.members.cluster_id == exchange_.latest().group;
}

bool list_keeper::has_pending_entries() const {
    const raft::group_status now = status();
    return now.applied != now.last;
}

bool list_keeper::can_vote(node_id node) const noexcept {
    const codec::list_row* const row = find_row(exchange_.latest(), node);
    return row != nullptr && row->is_member() && row->can_vote;
}

std::optional<raft::member_change> list_keeper::next_change() {
    raft::wanted_members wanted{.voters_max = options_.voters_max, .adds_learners = false};
    wanted.is_former = [this](node_id node) {
        return !can_vote(node);
    };
    for (const codec::list_row& each : exchange_.latest().rows) {
        if (can_vote(node_id(each.node)) &&
            (each.node == exchange_.self() || exchange_.list_at(node_id(each.node)))) {
            wanted.linked.push_back({node_id(each.node)});
        }
    }
    const std::vector<raft::member_change> changes = service_.plan_changes(group_name, std::move(wanted));
    // A node that is off the list may stop at any time, so its removal comes first.
    const auto removal = std::ranges::find_if(changes, [](const auto& each) { return !each.kind; });
    if (removal != changes.end()) {
        return *removal;
    }
    return changes.empty() ? std::nullopt : std::optional(changes.front());
}

net::task<> list_keeper::serve() {
    if (options_.bootstrap_expect != 0 && exchange_.latest().number == 0 && status().is_leader()) {
        co_await finish_bootstrap();
    }
    // This node may be left with another group: from a bootstrapping that failed, or from before a recovery.
    group_.prefer_cluster_id(is_recovering() ? 0 : exchange_.latest().group);
    list_exchange::requests wanted = exchange_.take_requests();
    if (!leads() || (wanted.empty() && !next_change())) {
        co_return;
    }
    const bool is_up_to_date = co_await attempt(or_throw(group_.catch_up(keeper_timeout(group_))));
    if (!is_up_to_date || !leads()) {
        co_return;
    }
    const bool is_leaving = take_own_removal(wanted);
    co_await change_list(std::move(wanted));
    const std::optional<raft::member_change> change = leads() ? next_change() : std::nullopt;
    if (change && !change->kind) {
        co_await dismiss_voter(change->node);
    } else if (change && !has_pending_entries()) {
        // A pending list may remove this node. The node would then stop, although the group needs its vote.
        // A timeout is normal here, since the node must first receive the group's state.
        net::task<> request = service_.make_change(group_name, *change, keeper_timeout(group_));
        co_await attempt(std::move(request), net::log_level::info);
    }
    // The leader steps down only when its request is repeated. By then, it has served the requests of the others.
    // Otherwise, two leaving voters could pass the leadership back and forth forever.
    if (is_leaving && leads() && std::exchange(leaving_in_, status().term) == status().term) {
        co_await dismiss_voter(exchange_.self());
    }
}

bool list_keeper::take_own_removal(list_exchange::requests& from) const {
    const auto own = from.find(exchange_.self());
    if (own == from.end() || own->second.is_member() || !is_applicable(exchange_.latest(), own->second)) {
        return false;
    }
    from.erase(own);
    return true;
}

net::task<> list_keeper::change_list(list_exchange::requests wanted) {
    codec::raft_member_list next = exchange_.latest();
    bool has_changed = false;
    for (const auto& [node, row] : wanted) {
        bool is_ready = is_applicable(next, row);
        if (is_ready && !row.is_member()) {
            // A node may stop as soon as it is off the list. The group must not need its vote by then.
            is_ready = co_await dismiss_voter(node);
        }
        if (is_ready) {
            put_row(next, row);
            has_changed = true;
        }
    }
    if (has_changed) {
        ++next.number;
        const result<std::uint64_t> made = co_await commit(std::move(next), keeper_timeout(group_));
        if (!made.is_ok()) {
            log_delay(made.reason, net::log_level::warning);
        }
    }
}

net::task<bool> list_keeper::dismiss_voter(node_id node) {
    if (node != exchange_.self()) {
        co_return co_await attempt(group_.remove_member(node, keeper_timeout(group_)));
    }
    // The next leader removes this node.
    for (const raft::member& each : status().members.voters) {
        if (exchange_.list_at(each.id.node)) {
            node = each.id.node;
        }
    }
    if (node != exchange_.self()) {
        co_await attempt(group_.transfer(node, keeper_timeout(group_)));
    }
    co_return false;
}

net::task<bool> list_keeper::attempt(net::task<> request, net::log_level level) {
    const std::string failure = co_await failure_of(std::move(request));
    if (!failure.empty()) {
        log_delay(failure, level);
    }
    co_return failure.empty();
}

void list_keeper::log_delay(const std::string& why, net::log_level level) const {
    loop_.log(level, node_component, "member_change_delayed", "a change of the members is delayed: " + why,
              {{"node", exchange_.self()}, {"reason", why}});
}

} // namespace phoenix::replication::detail
