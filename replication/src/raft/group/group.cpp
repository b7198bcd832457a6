#include <phoenix/replication/raft/group.hpp>

#include <phoenix/net/when_any.hpp>
#include <phoenix/replication/error.hpp>

#include "base/cancellation_check.hpp"
#include "raft/group/hosted_group.hpp"
#include "raft/group/member_changes.hpp"
#include "raft/group/snapshot_store.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

namespace phoenix::replication::raft {

namespace {

// The tasks of a group take the hosted_group as an argument, so that they do not depend on the lifetime of the handle.

[[nodiscard]] net::task<result<receipt>> propose_at_leader(hosted_group* to, std::vector<std::byte> command,
                                                           net::nanoseconds timeout) {
    const member_id leader = to->is_running() ? to->core().leader() : member_id();
    if (leader && leader == to->core().self()) {
        co_return co_await to->run(command_entry, std::move(command), timeout);
    }
    result<receipt> refused =
        result<>::rejected(errc::not_leader, leader ? fmt::format("node {} leads the group", leader.node)
                                                    : "the group has no leader at the moment");
    refused.value.leader = leader.node;
    co_return refused;
}

[[nodiscard]] net::task<result<receipt>> settle_operation(hosted_group* in, operation_id which,
                                                          net::nanoseconds timeout) {
    result<receipt> fence = co_await in->run(fence_entry, encode_fence(which), timeout);
    if (fence.is_ok()) {
        co_return decode_verdict(which, fence.value.reply);
    }
    if (fence.error == errc::outcome_expired) {
        fence.error = errc::unavailable; // only the fence was forgotten, so another call may succeed
    }
    fence.outcome = outcome::unknown;
    fence.value.id = which;
    co_return fence;
}

[[nodiscard]] net::task<result<>> until_complete(hosted_group* of, call_options options) {
    if (!options.level->is_local()) {
        throw_error(errc::invalid_options, "reading a Raft group: expected the level `local` or `majority`");
    }
    const hosted_group::obstacle obstacle = [of] {
        return of->reading_obstacle();
    };
    try {
        co_await of->wait_while(obstacle, "reading", options.timeout);
    } catch (const std::system_error& e) {
        rethrow_if_canceled(e);
        co_return result<>::rejected(errc::unavailable, e.what());
    }
    co_return result<>();
}

/// Returns the timeout of a write. Throws errc::invalid_options unless a commit meets the options.
[[nodiscard]] net::nanoseconds commit_timeout(const hosted_group& in, const call_options& options) {
    replication::detail::expect_no_token(options, "writing to a Raft group");
    if (const std::optional<consistency_level>& level = options.level) {
        using kind = consistency_level::kind;
        if ((level->which() != kind::local && level->which() != kind::majority) ||
            (level->is_durable() && in.context().options.directory.empty())) {
            throw_error(errc::invalid_options, "writing to a Raft group: expected the level `local` or "
                                               "`majority`, and durable() only on a node with a directory");
        }
    }
    return options.timeout;
}

} // namespace

net::task<result<receipt>> group::propose(std::vector<std::byte> command, const call_options& options) {
    return hosted_->run(command_entry, std::move(command), commit_timeout(*hosted_, options));
}

net::task<result<receipt>> group::propose_if_leading(std::vector<std::byte> command,
                                                     const call_options& options) {
    return propose_at_leader(hosted_, std::move(command), commit_timeout(*hosted_, options));
}

net::task<result<receipt>> group::resolve(operation_id which, const call_options& options) {
    return settle_operation(hosted_, which, commit_timeout(*hosted_, options));
}

net::task<result<>> group::catch_up(const call_options& options) {
    replication::detail::expect_no_token(options, "reading a Raft group");
    const consistency_level wanted = options.level.value_or(consistency_level::majority);
    const bool is_linearizable = wanted.which() == consistency_level::kind::majority && !wanted.is_durable();
    return is_linearizable ? hosted_->catch_up(options.timeout) : until_complete(hosted_, options);
}

bool group::is_readable() const noexcept {
    return hosted_->is_readable();
}

log_index group::applied() const noexcept {
    return hosted_->applied_number();
}

raft::watch group::watch(log_index from) {
    return {*hosted_, std::max(from, log_index(1))};
}

net::task<> group::bootstrap(net::nanoseconds timeout) {
    return bootstrap_group(hosted_, false, timeout);
}

net::task<> group::force_bootstrap() {
    return bootstrap_without_asking(hosted_);
}

void group::follow_members(std::size_t voters_max) noexcept {
    PHOENIX_ASSERT(!hosted_->is_running(), "follow_members() is called right after open_group()",
                   hosted_->name());
    hosted_->voters_wanted = std::min(voters_max, configuration::voters_max);
}

bool group::follows_members() const noexcept {
    return hosted_->voters_wanted != 0;
}

net::task<> group::add_member(node_id node, member_kind kind, std::uint32_t priority,
                              net::nanoseconds timeout) {
    return add_to_group(hosted_, node, kind == member_kind::voter, priority, timeout);
}

net::task<> group::remove_member(node_id node, net::nanoseconds timeout) {
    return remove_from_group(hosted_, node, timeout);
}

net::task<> group::transfer(node_id node, net::nanoseconds timeout) {
    return transfer_leadership(hosted_, node, timeout);
}

void group::recover() {
    recover_alone(*hosted_);
}

net::task<> group::discard(net::nanoseconds timeout) {
    return discard_group(hosted_, timeout);
}

void group::prefer_cluster_id(std::uint64_t cluster_id) noexcept {
    hosted_->preferred_cluster_id = cluster_id;
}

group_status group::status() const {
    return hosted_->status();
}

subscription group::on_leader(leader_callback callback) const {
    return hosted_->leaders().subscribe(std::move(callback));
}

bool group::is_durable() const noexcept {
    return !hosted_->context().options.directory.empty();
}

const consensus* group::core() const noexcept {
    return hosted_->is_running() ? &hosted_->core() : nullptr;
}

pipeline::pipeline(hosted_group& of) noexcept : group_(&of) {}

pipeline::pipeline(pipeline&& other) noexcept = default;

pipeline::~pipeline() {
    for (waiting_operation& each : operations_) {
        group_->withdraw(each);
    }
}

void pipeline::push(std::vector<std::byte> command, const call_options& options) {
    const net::nanoseconds timeout = commit_timeout(*group_, options);
    waiting_operation& added =
        operations_.emplace_back(command_entry, std::move(command), group_->context().loop.now());
    added.deadline = net::later(added.began, timeout);
    added.predecessor = last_;
    group_->begin(added);
    if (!added.result) {
        last_ = added.id.number;
    }
}

net::task<result<receipt>> pipeline::next() {
    PHOENIX_ASSERT(!empty(), "next() is called once for each push()");
    result<receipt> found = co_await group_->until_ended(operations_.front());
    operations_.pop_front();
    if (empty() && found.is_ok()) {
        last_ = 0;
    }
    co_return found;
}

std::size_t pipeline::size() const noexcept {
    return operations_.size();
}

net::task<change> watch::next() {
    for (;;) {
        if (next_ > group_->applied_number().next()) {
            net::task<> checking =
                group_->check_position(next_, std::bind_front(&hosted_group::applied_number, group_));
            co_await net::when_any(group_->until_applied(next_), std::move(checking));
        }
        co_await group_->until_applied(next_);
        co_await cancellation_check();
        const entry_log& log = group_->core().log();
        const applied_state& state = group_->state();
        if (next_ == log_index(1) && state.is_original()) {
            next_ = state.number_of(state.first_index());
        }
        if (const log_index first = state.number_of(std::max(log.base().next(), state.first_index()));
            next_ < first) {
            throw_error(errc::compacted, fmt::format("watching group {} from entry {}: the log begins with "
                                                     "entry {}: read the state, and watch from there on",
                                                     group_->name(), next_.value, first.value));
        }
        const log_index number = std::exchange(next_, next_.next());
        const log_index index = state.index_of(number);
        if (group_->has_executed(index)) {
            const entry& found = log.at(index);
            const std::span<const std::byte> data = operation::decode(found.kind, found.data.bytes()).data;
            change made{number, found.time, {data.begin(), data.end()}};
            co_return made;
        }
    }
}

} // namespace phoenix::replication::raft
