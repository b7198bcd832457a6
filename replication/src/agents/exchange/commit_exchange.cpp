#include "agents/exchange/commit_exchange.hpp"

#include <phoenix/codec/detail/generated/state.hpp>
#include <phoenix/config.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>
#include <phoenix/replication/rpc.hpp>

#include "base/builtin_protocol.hpp"
#include "transport/rpc_service.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication::agents {

namespace {

constexpr wire_method commit_method{.name = "phoenix.commits", .lane = codec::lane::control};
constexpr net::nanoseconds commit_retry_pause = std::chrono::milliseconds(250);

} // namespace

// --- Writers.

net::task<result<acknowledgements>>
commit_exchange::until_applied(raft::log_index index, consistency_level wanted, net::nanoseconds timeout) {
    PHOENIX_ASSERT(members_ != nullptr, "a commit_exchange is added to a node before it is used");
    const net::monotonic_time deadline = net::later(loop_.now(), timeout);
    acknowledgements found = count(index, wanted);
    if (wanted.is_met_by(found)) {
        co_return wanted.check(std::move(found));
    }
    const auto own = awaited_.insert(index);
    const scope_exit leave([this, own] { awaited_.erase(own); });
    request_tick();
    while (!wanted.is_met_by(found) && loop_.now() < deadline) {
        co_await changed_.wait_until(deadline);
        found = count(index, wanted);
    }
    co_return wanted.check(std::move(found));
}

raft::log_index commit_exchange::applied_here() const noexcept {
    return group_ ? group_->applied() : raft::log_index();
}

acknowledgements commit_exchange::count(raft::log_index index, consistency_level wanted) const {
    const bool has_self =
        group_ && group_->applied() >= index && (group_->is_durable() || !wanted.is_durable());
    const auto has_applied = [&](node_id node) {
        const std::optional<link_id> link = calls_->link_to(node);
        const peer_progress* const peer = link ? &peers_.at(*link) : nullptr;
        return peer != nullptr && peer->applied >= index && (peer->is_durable || !wanted.is_durable());
    };
    acknowledgements found;
    for (const node_id node : members_->members_and_self()) {
        const bool counts = node == members_->members().self() ? has_self : has_applied(node);
        (counts ? found.nodes : found.missing).push_back(node);
    }
    found.others = found.nodes.size() - (has_self ? 1 : 0);
    found.knows_members = members_->knows_members();
    return found;
}

// --- The node.

void commit_exchange::attach(const node_context& node) {
    members_ = &node.internals.members;
    calls_ = node.calls.service();
    if (group_) {
        serving_ = calls_->serve<codec::commit_query>(
            commit_method, [this](const rpc_call& call, codec::commit_query query) {
                const auto added = owed_.emplace(raft::log_index(query.index), call.id);
                calls_->on_cancel(call.id, [this, added] { owed_.erase(added); });
            });
    }
}

void commit_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& /*peer*/) {
    peers_.emplace(link, peer_progress{});
}

void commit_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    if (const auto gone = peers_.extract(link)) {
        calls_->cancel(gone.mapped().call);
    }
}

void commit_exchange::ask(link_id link, raft::log_index index) {
    peer_progress& peer = peers_.at(link);
    calls_->cancel(peer.call);
    peer.asked = index;
    const auto record = [this, &peer, index](const result<codec::commit_reply>& reply) {
        peer.asked.reset();
        if (!reply || reply.value.applied < index.value) {
            peer.retry = net::later(loop_.now(), commit_retry_pause);
            return;
        }
        peer.applied = raft::log_index(reply.value.applied);
        peer.is_durable = reply.value.is_durable;
        changed_.notify();
    };
    peer.call = calls_->start<codec::commit_reply>(link, commit_method, codec::commit_query{index.value},
                                                   net::nanoseconds::max(), record);
}

void commit_exchange::tick(net::monotonic_time now, protocol_output& /*out*/) {
    const raft::log_index applied = applied_here();
    const membership::version_type members = members_->version();
    if (std::exchange(members_at_tick_, members) != members || applied != applied_at_tick_) {
        changed_.notify();
    }
    applied_at_tick_ = applied;
    while (!owed_.empty() && owed_.begin()->first <= applied) {
        calls_->reply(owed_.extract(owed_.begin()).mapped(),
                      codec::commit_reply{applied.value, group_->is_durable()});
    }
    retry_due_ = net::no_deadline;
    if (awaited_.empty()) {
        return;
    }
    for (const auto& [link, peer] : peers_) {
        // Ask for the lowest index that is in doubt, so that no writer waits for the entry of another.
        const auto lowest = awaited_.upper_bound(peer.applied);
        if (lowest != awaited_.end() && peer.retry <= now && (!peer.asked || *lowest < *peer.asked)) {
            ask(link, *lowest);
        }
        if (peer.retry > now) {
            retry_due_ = std::min(retry_due_, peer.retry);
        }
    }
}

net::monotonic_time commit_exchange::next_tick() const noexcept {
    // The group applies entries in its service's tick, which may follow this protocol's tick in the same turn. The node
    // calls next_tick() after both, so there is no need to poll.
    const bool is_watching = !awaited_.empty() || !owed_.empty();
    return is_watching && applied_here() != applied_at_tick_ ? loop_.now() : retry_due_;
}

} // namespace phoenix::replication::agents
