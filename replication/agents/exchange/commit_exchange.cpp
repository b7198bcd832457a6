#include <phoenix/replication/agents/exchange/commit_exchange.hpp>

#include <phoenix/codec/state_messages.hpp>
#include <phoenix/config.hpp>
#include <phoenix/net/deadline.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/replication/core/scope_exit.hpp>

#include <algorithm>
#include <array>
#include <system_error>

namespace phoenix::replication::agents {

// --- Writers.

net::task<result<acknowledgements>>
commit_exchange::until_applied(raft::log_index index, consistency_level wanted, net::nanoseconds timeout) {
    PHOENIX_ASSERT(members_.self() != 0, "a commit_exchange is added to a node before it is used");
    const net::monotonic_time deadline = net::later(loop_.now(), timeout);
    acknowledgements found = count(index, wanted);
    if (wanted.is_met_by(found)) {
        co_return wanted.check(std::move(found));
    }
    const auto own = awaited_.insert(index);
    const scope_exit leave([this, own] { awaited_.erase(own); });
    request_tick();
    while (!wanted.is_met_by(found) && loop_.now() < deadline) {
        co_await until_changed(deadline);
        found = count(index, wanted);
    }
    co_return wanted.check(std::move(found));
}

net::task<> commit_exchange::until_changed(net::monotonic_time deadline) {
    try {
        co_await net::with_deadline(changed_.wait(), deadline);
    } catch (const std::system_error& e) {
        if (e.code() != net::errc::timed_out) {
            throw;
        }
    }
}

void commit_exchange::wake_writers() noexcept {
    changed_.set();
    changed_.reset();
}

raft::log_index commit_exchange::applied_here() const noexcept {
    return group_ ? group_->applied() : raft::log_index();
}

const commit_exchange::peer_progress* commit_exchange::find_latest(node_id node) const noexcept {
    const peer_progress* latest = nullptr;
    for (const auto& [link, peer] : peers_) {
        if (peer.replica.node == node && (latest == nullptr || latest->replica < peer.replica)) {
            latest = &peer;
        }
    }
    return latest;
}

acknowledgements commit_exchange::count(raft::log_index index, consistency_level wanted) const {
    const bool has_self =
        group_ && group_->applied() >= index && (group_->is_durable() || !wanted.is_durable());
    const auto has_applied = [&](const peer_progress* peer) {
        return peer != nullptr && peer->applied >= index && (peer->is_durable || !wanted.is_durable());
    };
    acknowledgements found;
    for (const node_id node : members_.all()) {
        const bool counts = node == members_.self() ? has_self : has_applied(find_latest(node));
        (counts ? found.nodes : found.missing).push_back(node);
    }
    found.others = found.nodes.size() - (has_self ? 1 : 0);
    found.knows_members = members_.is_complete();
    return found;
}

// --- The node.

std::span<const codec::frame_kind> commit_exchange::kinds() const noexcept {
    static constexpr std::array all{codec::frame_kind::commit_query, codec::frame_kind::commit_reply};
    return all;
}

void commit_exchange::attach(const crdt::replica_id& /*self*/, const membership& others) {
    members_.attach(others);
}

void commit_exchange::link_up(net::monotonic_time /*now*/, link_id link, const link_peer& peer) {
    peers_.emplace(link, peer_progress{peer.replica});
}

void commit_exchange::link_down(net::monotonic_time /*now*/, link_id link) noexcept {
    peers_.erase(link);
}

void commit_exchange::receive(net::monotonic_time /*now*/, link_id link, const codec::received_frame& frame) {
    peer_progress& peer = peers_.at(link);
    if (frame.kind() == codec::frame_kind::commit_query) {
        const auto query = codec::decode<codec::commit_query>(frame, {});
        if (group_) {
            peer.owed = raft::log_index(query.index);
            owes_answers_ = true;
        }
        return;
    }
    const auto reply = codec::decode<codec::commit_reply>(frame, {});
    peer.applied = raft::log_index(reply.applied);
    peer.is_durable = reply.is_durable;
    if (peer.asked && *peer.asked <= peer.applied) {
        peer.asked.reset();
    }
    wake_writers();
}

void commit_exchange::tick(net::monotonic_time /*now*/, protocol_output& out) {
    const raft::log_index applied = applied_here();
    if (members_.refresh() || applied != applied_at_tick_) {
        wake_writers();
    }
    applied_at_tick_ = applied;
    if (awaited_.empty() && !owes_answers_) {
        return;
    }
    owes_answers_ = false;
    for (auto& [link, peer] : peers_) {
        if (peer.owed && *peer.owed <= applied) {
            out.send(link, codec::encode(codec::commit_reply{applied.value, group_ && group_->is_durable()}));
            peer.owed.reset();
        }
        owes_answers_ = owes_answers_ || peer.owed;

        // Ask for the lowest index that is in doubt, so that no writer waits for the entry of another.
        const auto lowest = awaited_.upper_bound(peer.applied);
        if (lowest != awaited_.end() && (!peer.asked || *lowest < *peer.asked)) {
            out.send(link, codec::encode(codec::commit_query{lowest->value}));
            peer.asked = *lowest;
        }
    }
}

net::monotonic_time commit_exchange::next_tick() const noexcept {
    // The group applies entries in its service's tick, which may follow this protocol's tick in the same turn. The node
    // calls next_tick() after both, so there is no need to poll.
    const bool is_watching = !awaited_.empty() || owes_answers_;
    return is_watching && applied_here() != applied_at_tick_ ? loop_.now() : net::no_deadline;
}

} // namespace phoenix::replication::agents
