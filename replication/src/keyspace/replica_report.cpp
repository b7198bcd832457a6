#include "keyspace/replica_report.hpp"

#include "shard/shard_report.hpp"

#include <algorithm>
#include <iterator>
#include <set>
#include <vector>

namespace phoenix::replication::detail {

namespace {

/// See shard_status::missing.
[[nodiscard]] std::vector<node_id> missing_copies(const keyspace_state& space, const shard_replica& own) {
    const shard_quorum* const quorum = own.quorum();
    std::vector<node_id> missing;
    std::ranges::set_union(own.replicas(), quorum != nullptr ? quorum->counted() : std::vector<node_id>(),
                           std::back_inserter(missing));
    if (own.stage() == codec::copy_stage::loaded) {
        std::erase(missing, space.shared.self.node);
    }
    // The servers include all open replicas. A former replica that is counted has a channel to this copy.
    for (const link_id link : own.servers()) {
        std::erase(missing, own.peers().at(link).node);
    }
    std::erase_if(missing, [&](node_id node) { return quorum != nullptr && quorum->is_open(node); });
    return missing;
}

/// Precondition: the copy has a source.
[[nodiscard]] shard_move describe_move(const keyspace_state& space, const shard_replica& own) {
    const shard& data = own.copy()->data();
    const shard_replica::source& from = *own.find_source();
    shard_move move{data.id().number, own.peers().at(from.link).node, from.bytes, data.objects().size()};
    for (const auto& [id, peer] : data.progress().links()) {
        if (const auto transfer = data.delta().incoming().status(space.shared.node.loop->now(), peer)) {
            move.objects_expected = transfer->objects_expected;
        }
    }
    return move;
}

} // namespace

shard_status status_of(const keyspace_state& space, const shard_replica& own) {
    shard_status now{.role = own.role(),
                     .replicas = own.replicas(),
                     .objects = own.copy() != nullptr ? own.copy()->data().objects().size() : 0,
                     .missing = missing_copies(space, own),
                     .lost_with = own.lost_with()};
    if (own.copy() != nullptr) {
        const shard& data = own.copy()->data();
        now.is_idle = own.counts_here() && data.progress().is_asleep() && data.repairs().is_asleep();
        now.gc = data.collector().status(space.shared.node.loop->now());
        now.convergence = convergence_of(data);
    }
    return now;
}

void add_shard_status(const keyspace_state& space, const shard_replica& own, keyspace_status& sum) {
    sum.degraded += missing_copies(space, own).empty() ? 0 : 1;
    sum.unavailable += own.serves() || !own.servers().empty() ? 0 : 1;
    if (!own.is_replica() && own.copy() == nullptr) {
        return;
    }
    const shard_status status = status_of(space, own);
    sum.loading += status.role == shard_role::loading ? 1 : 0;
    sum.holding += status.role == shard_role::holding ? 1 : 0;
    sum.leaving += status.role == shard_role::leaving ? 1 : 0;
    const std::vector<node_id> awaited = status.role != shard_role::loading ? std::vector<node_id>()
                                         : status.lost_with != 0            ? std::vector{status.lost_with}
                                                                            : own.absent_holders();
    for (const node_id node : awaited) {
        if (std::ranges::count(sum.awaited_holders, node) == 0) {
            sum.awaited_holders.push_back(node);
        }
    }
    sum.objects += status.objects;
    sum.idle += status.is_idle ? 1 : 0;
    const std::vector<peer_convergence>& peers = status.convergence.peers;
    sum.differing += std::ranges::count(peers, agreement::different, &peer_convergence::state) > 0 ? 1 : 0;
    sum.removed_objects += status.gc.removed_objects;
    sum.pinned_bytes += status.gc.pinned_bytes;
    add_counters(status.gc, status.convergence, sum.counters);
    if (own.find_source() != nullptr && own.copy() != nullptr) {
        sum.moves.push_back(describe_move(space, own));
    }
    std::set<node_id> blockers(status.gc.absent.begin(), status.gc.absent.end());
    blockers.insert(status.gc.fold_blocked_by);
    // Every collection waits for a moment.
    if (status.gc.waiting > space.shared.node.shard.gc.interval) {
        blockers.insert(status.gc.blocked_by);
    }
    blockers.erase(node_id());
    for (const node_id node : blockers) {
        ++sum.blocked_by[node];
    }
}

void add_shard_convergence(const keyspace_state& space, const shard_replica& own, convergence_status& sum) {
    const auto add = [&sum](node_id node, const peer_convergence& found) {
        for (peer_convergence& row : sum.peers) {
            if (row.peer.node == node) {
                row.add(found);
            }
        }
    };
    if (own.copy() != nullptr) {
        const convergence_status compared = own.copy()->data().repairs().status();
        sum.objects += compared.objects;
        for (const peer_convergence& row : compared.peers) {
            add(row.peer.node, row);
        }
    }
    // A replica that this node cannot reach counts against itself, but not against the replicas that miss it, too.
    const auto reachable = std::ranges::count_if(
        own.replicas(), [&](node_id node) { return !std::ranges::binary_search(space.unreachable, node); });
    const auto reports_equal = [&](node_id node) {
        // The successor of a fenced process has the later link.
        const auto latest = std::find_if(own.peers().rbegin(), own.peers().rend(),
                                         [node](const auto& each) { return each.second.node == node; });
        return latest != own.peers().rend() && latest->second.is_loaded_replica() &&
               latest->second.theirs.equal_replicas + 1 >= reachable;
    };
    const bool has_started = space.shared.has_started;
    bool has_converged = has_started && !own.replicas().empty() && (!own.is_replica() || own.counts_here());
    for (const node_id node : own.replicas()) {
        if (node != space.shared.self.node &&
            !(own.is_replica() ? own.is_equal_to(node) : reports_equal(node))) {
            add(node, {});
            has_converged = false;
        }
    }
    // Unless both nodes have the same member list, this node does not know which shards the other one should have.
    for (const node_id node : has_started ? space.awaited : space.shared.members) {
        add(node, {});
        has_converged = has_converged && !std::ranges::binary_search(own.replicas(), node);
    }
    ++sum.shards;
    sum.converged_shards += has_converged ? 1 : 0;
}

} // namespace phoenix::replication::detail
