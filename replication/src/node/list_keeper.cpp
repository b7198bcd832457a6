#include "node/list_keeper.hpp"

#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/error.hpp>

#include "base/failure.hpp"
#include "cluster/list_rules.hpp"
#include "raft/consensus/consensus.hpp"
#include "raft/group/member_plan.hpp"
#include "raft/group/member_watch.hpp"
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

/// A new group skips at least this many numbers. The lost voters may have committed lists that the survivor has
/// never seen, and no number may be used for two lists.
constexpr std::uint64_t numbers_skipped = 1'000'000;

/// Each entry is a whole list, so a snapshot costs no more than an entry. With the usual thresholds, the outdated lists
/// of years would stay in memory.
constexpr std::size_t list_log_bytes = 64UL * 1024;

} // namespace

list_keeper::list_keeper(net::loop& owner, raft::raft_service& service, list_exchange& exchange,
                         std::vector<node_id> admitted)
    : loop_(owner), exchange_(exchange), service_(service), admitted_(std::move(admitted)),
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
    // The first list of a group continues the numbers of all earlier groups.
    if (list.number <= number_ || (number_ != 0 && list.number > number_ + list_lead_max)) {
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
    const result<raft::receipt> found = co_await group_.propose_if_leading(write_list(next), timeout);
    if (!found) {
        co_return result<>(found);
    }
    if (found.value.reply.empty()) {
        co_return result<>::rejected(errc::conflict, "the list has changed meanwhile");
    }
    co_return result<std::uint64_t>::ok(next.number);
}

// --- Creating the group.

bool list_keeper::lacks_group() const {
    const raft::group_status now = status();
    const auto may_remain = [&](const raft::member_id& voter) {
        // This node may have missed the removal of a voter from the group.
        return !service_.has_other_disk(voter) && !exchange_.others().members().is_banned(voter.node);
    };
    return group_.core() != nullptr &&
           (now.members.cluster_id == 0 || now.members.cluster_id != exchange_.latest().group ||
            !now.members.has_quorum(may_remain));
}

node_id list_keeper::find_voter() const {
    for (const codec::list_row& each : exchange_.latest().rows) {
        const codec::list_status* const peer = exchange_.status_of(node_id(each.node));
        if (each.is_member() && each.node != exchange_.self() && peer != nullptr && !peer->lacks_group) {
            return node_id(each.node);
        }
    }
    return 0;
}

bool list_keeper::has_superseded_group() const {
    // Otherwise, a member may have a later list, which the group of this node has committed.
    const auto has_latest_list = [this](const codec::list_row& each) {
        return !each.is_member() || exchange_.list_at(node_id(each.node)) == exchange_.latest().number;
    };
    const std::uint64_t own = status().members.cluster_id;
    return own != 0 && own != exchange_.latest().group && find_voter() != 0 &&
           std::ranges::all_of(exchange_.latest().rows, has_latest_list);
}

bool list_keeper::must_create_group() const {
    const codec::raft_member_list& list = exchange_.current();
    // A member with a disk comes first, and then the lowest id.
    std::pair<bool, node_id> creator(true, 0);
    for (const codec::list_row& each : list.rows) {
        const codec::list_status* const status = exchange_.status_of(node_id(each.node));
        if (!each.is_member()) {
            continue;
        }
        // An absent member may have a later list, or the rest of a majority.
        if (status == nullptr || status->number != exchange_.latest().number || !status->lacks_group) {
            return false;
        }
        if (!status->abstains && (creator.second == 0 || (status->can_vote && creator.first))) {
            creator = {!status->can_vote, node_id(each.node)};
        }
    }
    return creator.second == exchange_.self() && !exchange_.host().is_fenced();
}

net::task<result<std::uint64_t>> list_keeper::create_group(codec::raft_member_list next) {
    const net::nanoseconds timeout = 5 * keeper_timeout(group_);
    group_.prefer_cluster_id(0);
    exchange_.set_lacks_group(false);
    try {
        co_await service_.until_started(group_name, timeout);
        // A discard interrupts the requests of all groups. So the group of a separated directory, or of a creation that
        // was interrupted, stays in use.
        const raft::group_status now = status();
        if (now.members.all().size() != 1 || !now.members.is_voter(now.self)) {
            if (!now.members.voters.empty() || now.term != raft::term()) {
                co_await group_.discard(timeout);
            }
            co_await group_.force_bootstrap();
        }
        co_await or_throw(group_.catch_up(timeout));
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        co_return result<>::rejected(e.code(), e.what());
    }
    if (next.number != exchange_.latest().number) {
        co_return result<>::rejected(errc::conflict, "the list has changed meanwhile");
    }
    // The random cluster id keeps two survivors that both recover from choosing the same number.
    const bool is_first = std::exchange(next.group, status().members.cluster_id) == 0;
    next.number =
        (std::max(next.number, number_) / numbers_skipped + 2 + next.group % 1'000'000) * numbers_skipped;
    loop_.log(is_first ? net::log_level::debug : net::log_level::info, node_component, "member_group_created",
              "this node has created the Raft group of the member list", {{"node", exchange_.self()}});
    co_return co_await commit(std::move(next), timeout);
}

net::task<result<std::uint64_t>> list_keeper::recover(std::optional<codec::list_row> removed,
                                                      net::nanoseconds timeout) {
    const net::semaphore::permit permit = co_await busy_.acquire();
    // A recovery creates a second group. If the first one can still commit, the lists of one of them would be lost.
    if (!lacks_group()) {
        if (co_await group_.catch_up(timeout)) {
            co_return result<>::rejected(errc::invalid_request,
                                         "a majority of the voters answers, so the list needs no recovery");
        }
    }
    codec::raft_member_list next = exchange_.latest();
    // A node without a vote cannot tell whether the voters still agree. Before a forced removal, they have been asked.
    if (const node_id voter = find_voter(); voter != 0 && lacks_group() && !removed) {
        co_return result<>::rejected(
            errc::invalid_options,
            fmt::format("this node has no vote on the member list: ask node {}", voter));
    }
    if (removed && !is_applicable(next, *removed)) {
        co_return result<>::rejected(errc::conflict, "the list has changed meanwhile");
    }
    if (removed) {
        put_row(next, *removed);
    }
    if (!has_member(next, exchange_.self())) {
        put_row(next, exchange_.own_row(next));
    }
    loop_.log(net::log_level::warning, node_component, "member_list_recovered",
              "this node continues the member list as its only voter, at an operator's request",
              {{"node", exchange_.self()}});
    co_return co_await create_group(std::move(next));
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
    const codec::list_status* const status = exchange_.status_of(node);
    return row != nullptr && row->is_member() &&
           (has_disk_voter(exchange_.latest()) ? row->can_vote : status == nullptr || !status->abstains);
}

std::optional<raft::member_change> list_keeper::next_change() {
    raft::wanted_members wanted{.voters_max = service_.options().voters_max, .adds_learners = false};
    wanted.is_former = [this](node_id node) {
        return !can_vote(node);
    };
    for (const codec::list_row& each : exchange_.latest().rows) {
        if (can_vote(node_id(each.node)) && exchange_.list_at(node_id(each.node))) {
            wanted.linked.push_back({node_id(each.node)});
        }
    }
    std::vector<raft::member_change> changes = service_.plan_changes(group_name, std::move(wanted));
    // A node that is off the list may stop at any time, so its removal comes first. The leader needs a successor.
    const auto rank = [this](const raft::member_change& each) {
        return each.kind ? 1 : each.node != exchange_.self() ? 0 : 2;
    };
    const auto next = std::ranges::min_element(changes, {}, rank);
    return next != changes.end() ? std::optional(*next) : std::nullopt;
}

void list_keeper::wake() noexcept {
    polls_until_ = net::later(loop_.now(), 2 * raft::member_watch::patience);
    is_due_.set();
}

net::task<> list_keeper::run() {
    net::event_timer timer(loop_, is_due_);
    for (;;) {
        co_await is_due_.wait();
        is_due_.reset();
        if (exchange_.current().number != 0) {
            const net::semaphore::permit permit = co_await busy_.acquire();
            co_await serve();
        }
        timer.set(loop_.now() < polls_until_ ? net::later(loop_.now(), list_exchange::retry_interval)
                                             : net::no_deadline);
    }
}

net::task<> list_keeper::serve() {
    // This node may be left with another group: from a creation that failed, or from before a recovery.
    group_.prefer_cluster_id(exchange_.latest().group);
    exchange_.set_lacks_group(lacks_group());
    if (must_create_group()) {
        const result<std::uint64_t> made = co_await create_group(exchange_.latest());
        if (!made) {
            log_delay(made.reason, net::log_level::warning);
        }
        co_return wake();
    }
    if (has_superseded_group()) {
        // The new group may not need this node, which would then report the lost voters of the old one for ever.
        co_await attempt(group_.discard(keeper_timeout(group_)));
    }
    list_exchange::requests wanted = exchange_.take_requests();
    if (!leads() || (wanted.empty() && !next_change())) {
        co_return;
    }
    const bool is_up_to_date = co_await attempt(or_throw(group_.catch_up(keeper_timeout(group_))));
    if (!is_up_to_date || !leads()) {
        co_return;
    }
    const bool is_leaving = take_own_removal(wanted);
    // The voters come first. A list that only this node has committed would be lost with it.
    const std::optional<raft::member_change> change = next_change();
    bool has_changed = false;
    if (change && !change->kind) {
        has_changed = co_await dismiss_voter(change->node);
    } else if (change && !has_pending_entries()) {
        // A pending list may remove this node. The node would then stop, although the group needs its vote.
        // A timeout is normal here, since the node must first receive the group's state.
        has_changed = co_await attempt(service_.make_change(group_name, *change, keeper_timeout(group_)),
                                       net::log_level::info);
    }
    if (has_changed) {
        wake();
    }
    if (leads()) {
        co_await change_list(std::move(wanted));
    }
    // The leader steps down only when its request is repeated. By then, it has served the requests of the others.
    // Otherwise, two leaving voters could pass the leadership back and forth forever.
    if (is_leaving && leads() && std::exchange(leaving_in_, status().term) == status().term) {
        co_await dismiss_voter(exchange_.self());
    }
}

bool list_keeper::take_own_removal(list_exchange::requests& from) const {
    const auto own = from.find(exchange_.self());
    if (own == from.end() || own->second.row.is_member() ||
        !is_applicable(exchange_.latest(), own->second.row)) {
        return false;
    }
    from.erase(own);
    return true;
}

net::task<> list_keeper::change_list(list_exchange::requests wanted) {
    codec::raft_member_list next = exchange_.latest();
    bool has_changed = false;
    bool is_new_generation = false;
    for (const auto& [node, request] : wanted) {
        bool is_ready = is_applicable(next, request.row);
        if (is_ready && request.row.is_member() != has_member(next, node)) {
            // Only the majorities of lists that differ in one member overlap. The other requests are repeated.
            if (is_new_generation) {
                continue;
            }
            is_ready = is_new_generation = co_await prepare_generation(request);
        }
        if (is_ready) {
            put_row(next, request.row);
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

net::task<bool> list_keeper::prepare_generation(codec::list_request wanted) {
    const node_id node(wanted.row.node);
    const bool is_named = admitted_.empty() || std::ranges::contains(admitted_, node);
    // An absent member could be one of a majority that has moved on by force, or of a list that is created again.
    const auto may_join = [&] {
        return is_named && exchange_.absent_members().empty() && exchange_.list_at(node) &&
               !exchange_.others().members().is_banned(node);
    };
    if (wanted.row.is_member() && !may_join()) {
        co_return false;
    }
    const bool is_forced = wanted.is_forced && !wanted.row.is_member();
    if (!is_forced && generation_of(exchange_.current()) != generation_of(exchange_.latest())) {
        co_return false;
    }
    // The next generation's majorities need not overlap those of the previous one. Even a forced removal keeps that
    // guarantee if it can.
    const net::monotonic_time deadline =
        net::later(loop_.now(), is_forced ? keeper_timeout(group_) / 2 : 5 * keeper_timeout(group_));
    const result<> spread =
        co_await exchange_.host().spread_writes(other_members_with_data(exchange_.current(), 0), deadline);
    if (!spread && !is_forced) {
        log_delay(spread.reason, net::log_level::warning);
        co_return false;
    }
    if (wanted.row.is_member()) {
        co_return may_join(); // it may have gone meanwhile
    }
    // A node may stop as soon as it is off the list. The group must not need its vote by then.
    co_return co_await dismiss_voter(node);
}

net::task<bool> list_keeper::dismiss_voter(node_id node) {
    if (node != exchange_.self()) {
        co_return co_await attempt(group_.remove_member(node, keeper_timeout(group_)));
    }
    // The next leader removes this node.
    for (const raft::member& each : status().members.voters) {
        if (each.id.node != exchange_.self() && exchange_.list_at(each.id.node)) {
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
