#include <phoenix/replication/detail/status_rows.hpp>

#include <phoenix/replication/detail/lag.hpp>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <tuple>
#include <utility>

namespace phoenix::replication::detail {

namespace {

/// Prefers the nodes whose links ended most recently, and then the nodes that started most recently.
void keep_latest(std::vector<const known_peer*>& unlinked, const mesh& sessions) {
    constexpr std::size_t kept = node_status::brief_unlinked_max;
    if (unlinked.size() <= kept) {
        return;
    }
    using rank = std::tuple<std::uint64_t, std::uint64_t, std::uint64_t>;
    std::vector<std::pair<rank, const known_peer*>> ranked;
    ranked.reserve(unlinked.size());
    for (const known_peer* const each : unlinked) {
        const crdt::replica_id& id = each->replica;
        ranked.emplace_back(rank(sessions.history_of(id.node).last_rank, id.incarnation, id.node), each);
    }
    std::ranges::nth_element(ranked, ranked.begin() + kept, std::greater<>());
    unlinked.resize(kept);
    for (std::size_t at = 0; at < kept; ++at) {
        unlinked[at] = ranked[at].second;
    }
}

/// Returns the link to the latest process of a node; null if there is none. `links` is sorted by peer.
[[nodiscard]] const link_status* find_latest_link(const std::vector<link_status>& links, node_id node) {
    const auto found =
        std::ranges::equal_range(links, node, {}, [](const link_status& each) { return each.peer.node; });
    return found.empty() ? nullptr : &found.back();
}

void count_batches_behind(std::vector<peer_status>& rows, const crdt::version_vector& joined) {
    std::uint64_t batches = 0;
    for (const auto& [origin, number] : joined) {
        batches += number;
    }
    for (peer_status& row : rows) {
        // From this node's total, subtract the batches that the peer has made or joined. The loop runs over the peer's
        // vector rather than this node's, since an absent peer's vector is much shorter.
        row.batches_behind = batches - joined.at(row.replica);
        for (const auto& [origin, number] : row.has) {
            if (origin != row.replica) {
                row.batches_behind -= std::min(number, joined.at(origin));
            }
        }
    }
}

} // namespace

std::vector<link_status> link_rows(net::monotonic_time now, const replicator& delta,
                                   const protocol_host& protocols, const mesh& sessions) {
    std::vector<link_status> rows;
    for (const auto& [id, link] : delta.links()) {
        const session* const connection = protocols.find(id);
        if (connection == nullptr) {
            continue;
        }
        link_status row;
        row.peer = link.peer.peer;
        row.software = connection->peer().software;
        row.address = connection->address();
        row.dialled = connection->side() == handshake::side::dialer;
        row.round_trip = connection->round_trip();
        row.protection = connection->connection().protection();
        row.received_bytes = connection->total().received_bytes;
        row.sent_bytes = connection->total().sent_bytes;
        row.queued_bytes = connection->queued_bytes();
        row.packing = connection->packing();
        row.totals = sessions.totals_of(row.peer.node);
        row.unacknowledged_bytes = link.sender.window().bytes();
        row.window_bytes = link.sender.window_bytes_max();
        row.lag = lag_of_link(now, delta, link, *connection);
        row.sends_transfer = link.transfer.is_active();
        row.outgoing_transfer = link.transfer.status(now);
        row.incoming_transfer = delta.incoming().status(now, link.peer);
        rows.push_back(std::move(row));
    }
    std::ranges::sort(rows, {}, &link_status::peer);
    return rows;
}

void add_peer_rows(node_status& status, status_scope scope, net::monotonic_time now, const replicator& delta,
                   const mesh& sessions, const failure_detector& detector) {
    const member_list& members = delta.acks().members();
    std::vector<const known_peer*> listed;
    std::vector<const known_peer*> unlinked;
    for (const auto& [id, known] : delta.acks().peers().all()) {
        if (sessions.find(node_id(id)) != nullptr) {
            ++status.peer_counts.linked;
            listed.push_back(&known);
        } else if (members.is_listed(node_id(id))) {
            ++status.peer_counts.unlinked;
            unlinked.push_back(&known);
        } else {
            ++status.peer_counts.former;
            if (scope == status_scope::full) {
                listed.push_back(&known);
            }
        }
    }
    if (scope == status_scope::brief) {
        keep_latest(unlinked, sessions);
    }
    listed.insert(listed.end(), unlinked.begin(), unlinked.end());
    std::ranges::sort(listed, {}, &known_peer::replica);
    for (const known_peer* const known : listed) {
        const node_id id = known->replica.node;
        const link_status* const link = find_latest_link(status.links, id);
        peer_status& row = status.peers.emplace_back();
        row.replica = known->replica;
        row.is_linked = sessions.find(id) != nullptr;
        row.is_cut = sessions.is_cut(id);
        row.is_member = members.is_listed(id);
        row.phi = detector.phi(now, id);
        row.is_suspected = detector.is_suspected(now, id);
        row.lag = link != nullptr ? link->lag : lag_of_unlinked(now, delta, *known, sessions);
        if (scope == status_scope::full) {
            row.has = known->has.entries();
        }
    }
    if (scope == status_scope::full) {
        count_batches_behind(status.peers, delta.joined());
    }
}

std::string describe_missing(const std::vector<target_status>& targets) {
    std::string missing;
    for (const target_status& each : targets) {
        if (each.is_missing()) {
            missing += (missing.empty() ? "" : ", ") + each.text() +
                       (each.failure.empty() ? std::string() : " (" + each.failure + ")");
        }
    }
    return missing;
}

} // namespace phoenix::replication::detail
