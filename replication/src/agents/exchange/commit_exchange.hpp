// Lets a writer wait until enough members of the cluster have applied an entry of a Raft group.
//
//   commit_exchange commits(loop, group);
//   self.add(commits);                              // on every member, before run()
//   const result<raft::receipt> done = co_await group.propose(command);
//   done.throw_if_failed();
//   const auto applied = co_await commits.until_applied(done.value.index, consistency_level::all.durable(), 1s);
//
// Raft itself only promises that a majority of the voters has stored an entry. Here, the writer asks its linked peers,
// and each of them answers once it has applied the entry. Nothing is sent while nobody waits, and all waiting writers
// share one question to each peer. Use the exchange only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/consistency.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/raft/group.hpp>
#include <phoenix/replication/raft/state_machine.hpp>

#include "base/change_signal.hpp"
#include "cluster/membership.hpp"
#include "transport/rpc_protocol.hpp"

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string_view>

namespace phoenix::replication::agents {

class commit_exchange final : public protocol {
public:
    /// All nodes must pass the same group. A node without a group never counts.
    commit_exchange(net::loop& owner, std::optional<raft::group> group) : loop_(owner), group_(group) {}

    /// Waits until the members that have applied the entry `index` meet the level, or until the timeout. A peer counts
    /// only while it is linked to this node. For a durable level, a node counts only if it has the entry on disk, so
    /// its raft_service needs a directory. Can be cancelled. Precondition: the exchange was added to a node.
    [[nodiscard]] net::task<result<acknowledgements>>
    until_applied(raft::log_index index, consistency_level wanted, net::nanoseconds timeout);

private:
    struct peer_progress {
        /// The peer's last answer.
        raft::log_index applied = {};
        bool is_durable = false;
        /// The index in this node's unanswered question. It is above `applied`.
        std::optional<raft::log_index> asked = {};
        call_id call = {};
        /// After a failed call, the peer is not asked again before this time.
        net::monotonic_time retry = {};
    };

    [[nodiscard]] std::string_view name() const noexcept override { return "commits"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override { return {}; }

    void attach(const node_context& node) override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;

    void receive(net::monotonic_time, link_id, const codec::received_frame&) override {}

    void tick(net::monotonic_time now, protocol_output& out) override;
    [[nodiscard]] net::monotonic_time next_tick() const noexcept override;

    [[nodiscard]] raft::log_index applied_here() const noexcept;
    void ask(link_id link, raft::log_index index);
    [[nodiscard]] acknowledgements count(raft::log_index index, consistency_level wanted) const;

    net::loop& loop_;
    const std::optional<raft::group> group_;
    const membership* members_ = nullptr;
    membership::version_type members_at_tick_;
    std::map<link_id, peer_progress> peers_;
    /// One element for each call of until_applied() that waits.
    std::multiset<raft::log_index> awaited_;
    /// The value of applied_here() in the last tick.
    raft::log_index applied_at_tick_;
    /// The unanswered questions of peers.
    std::multimap<raft::log_index, call_id> owed_;
    std::shared_ptr<rpc_protocol> calls_;
    subscription serving_;
    net::monotonic_time retry_due_ = net::no_deadline;
    change_signal changed_;
};

} // namespace phoenix::replication::agents
