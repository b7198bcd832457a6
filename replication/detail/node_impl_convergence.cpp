// The functions of node_impl for convergence: the lag and agreement of the members, full syncs, and recent writes.
#include <phoenix/replication/detail/lag.hpp>
#include <phoenix/replication/detail/node_impl.hpp>
#include <phoenix/replication/shard/progress/progress_queries.hpp>

#include <algorithm>
#include <memory>

namespace phoenix::replication::detail {

cluster_lag node_impl::lag() const {
    const std::size_t unbatched = objects_.pending() + (delta_.has_unsendable_changes() ? 1 : 0);
    return lag_of_cluster(loop_.now(), delta_, unbatched, repair_.status());
}

convergence_status node_impl::convergence() const {
    convergence_status result = repair_.status();
    result.busy = timed_repair_.busy();
    const ack_exchange& acks = delta_.acks();
    const std::vector<node_id> members = other_members(acks.peers(), acks.members());
    result.other_members = members.size();
    for (const peer_convergence& row : result.peers) {
        // Of several processes with one node id, only the latest counts.
        const known_peer* const latest = acks.peers().find(row.peer.node);
        if (row.state == agreement::equal && latest != nullptr && latest->replica == row.peer &&
            std::ranges::binary_search(members, row.peer.node)) {
            ++result.converged_members;
        }
    }
    return result;
}

net::task<result<transfer_status>> node_impl::request_full_sync(node_id peer) {
    struct completion {
        result<transfer_status> synced;
        net::event finished;
    };

    // Shared, since the transfer outlives this task if the task is cancelled.
    const auto shared = std::make_shared<completion>();
    delta_.request_full_sync(peer, [shared](const result<transfer_status>& synced) {
        shared->synced = synced;
        shared->finished.set();
    });
    work_.set();
    co_await shared->finished.wait();
    co_return shared->synced;
}

std::vector<logged_update> node_impl::recent_updates(std::size_t count) const {
    const net::monotonic_time now = loop_.now();
    return updates_.last(count, objects_.self().node, delta_.joined(), now, clocks_.at(now));
}

} // namespace phoenix::replication::detail
