#include "node/status_rows.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <optional>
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

/// Returns blank entries for the unlinked nodes whose latest processes are known only by their rows.
[[nodiscard]] std::vector<known_peer> find_unmet(const shard_membership& others) {
    std::vector<known_peer> unmet;
    for (const auto& [node, row] : others.members().rows()) {
        if (node != others.members().self() && row.incarnation > others.incarnation_of(node) &&
            !others.is_linked(node)) {
            unmet.push_back({.replica = {node, row.incarnation}});
        }
    }
    return unmet;
}

/// Returns the link to the latest process of a node; null if there is none. `links` is sorted by peer.
[[nodiscard]] const link_status* find_latest_link(const std::vector<link_status>& links, node_id node) {
    const auto found =
        std::ranges::equal_range(links, node, {}, [](const link_status& each) { return each.peer.node; });
    return found.empty() ? nullptr : &found.back();
}

void count_batches_behind(std::vector<peer_status>& rows, const batch_vector& joined) {
    std::uint64_t batches = 0;
    for (const auto& [origin, number] : joined) {
        batches += batch_vector::distance(0, number);
    }
    for (peer_status& row : rows) {
        // From this node's total, subtract the batches that the peer has made or joined. The loop runs over the peer's
        // vector rather than this node's, since an absent peer's vector is much shorter.
        row.batches_behind = batches - batch_vector::distance(0, joined.at(row.replica));
        for (const auto& [origin, number] : row.has) {
            if (const std::uint64_t own = joined.at(origin);
                origin != row.replica && own != batch_vector::retired) {
                row.batches_behind -= batch_vector::distance(0, own) - batch_vector::distance(number, own);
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
        row.relay = connection->relay();
        row.round_trip = connection->round_trip();
        row.protection = connection->connection().protection();
        row.received_bytes = connection->total().received_bytes;
        row.sent_bytes = connection->total().sent_bytes;
        row.queued_bytes = connection->queued_bytes();
        row.packing = connection->packing();
        row.totals = sessions.totals_of(row.peer.node);
        row.unacknowledged_bytes = link.sender.window().bytes();
        row.window_bytes = link.sender.window_limit();
        row.lag = lag_of_link(now, delta, link, *connection);
        row.sends_transfer = link.transfer.is_active();
        row.outgoing_transfer = link.transfer.status(now);
        row.incoming_transfer = delta.incoming().status(now, link.peer);
        rows.push_back(std::move(row));
    }
    std::ranges::sort(rows, {}, &link_status::peer);
    return rows;
}

[[gnu::cold]] void add_peer_rows(node_status& status, status_scope scope, net::monotonic_time now,
                                 const replicator& delta, const mesh& sessions,
                                 const failure_detector& detector) {
    const member_list& members = delta.members();
    const std::vector<known_peer> unmet = find_unmet(delta.others());
    std::vector<const known_peer*> listed;
    std::vector<const known_peer*> unlinked;
    const auto add = [&](const known_peer& known) {
        const node_id id = known.replica.node;
        if (codec::is_guest(id)) {
            if (scope == status_scope::full && members.is_known(id)) {
                listed.push_back(&known);
            }
        } else if (sessions.find(id) != nullptr) {
            ++status.peer_counts.linked;
            listed.push_back(&known);
        } else if (members.is_known(id)) {
            ++status.peer_counts.unlinked;
            unlinked.push_back(&known);
        } else {
            ++status.peer_counts.former;
            if (scope == status_scope::full) {
                listed.push_back(&known);
            }
        }
    };
    for (const auto& [id, known] : delta.others().peers().all()) {
        if (known.links > 0 || !delta.others().is_replaced(known.replica)) {
            add(known);
        }
    }
    std::ranges::for_each(unmet, add);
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
        row.is_member = members.is_member(id);
        row.phi = detector.phi(now, id);
        row.is_suspected = detector.is_suspected(now, id);
        row.lag = link != nullptr ? link->lag : lag_of_unlinked(now, delta, *known, sessions);
        if (scope == status_scope::full) {
            row.has = known->has;
        }
    }
    if (scope == status_scope::full) {
        count_batches_behind(status.peers, delta.joined());
    }
}

[[gnu::cold]] void add_guest_counts(node_status& status, status_scope scope, const member_list& members,
                                    const mesh& sessions) {
    for (const crdt::replica_id& guest : members.guests()) {
        const bool is_linked = guest.node == members.self() || sessions.find(guest.node) != nullptr;
        ++(is_linked ? status.guests.linked : status.guests.absent);
    }
    if (scope == status_scope::brief) {
        const auto leads_to_guest = [](const auto& row) {
            return codec::is_guest(row.peer.node);
        };
        std::erase_if(status.links, leads_to_guest);
        std::erase_if(status.convergence.peers, leads_to_guest);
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

namespace {

/// Adds the batches of `origin` after number `acknowledged`, up to number `joined`.
void add_backlog(lag_status& lag, net::monotonic_time now, const batch_log& log,
                 const crdt::replica_id& origin, std::uint64_t acknowledged, std::uint64_t joined) {
    if (acknowledged >= joined) {
        return;
    }
    const std::uint64_t batches = batch_vector::distance(acknowledged, joined);
    lag.batches += batches;
    std::uint64_t changes = 0;
    if (const std::optional<batch_log::tail> kept = log.after(origin, acknowledged)) {
        lag.bytes += kept->bytes;
        changes += kept->changes;
        lag.age = std::max(lag.age, now - kept->oldest);
    }
    if (const std::optional<net::monotonic_time> evicted = log.evicted_after(origin, acknowledged)) {
        lag.age = std::max(lag.age, now - *evicted);
        changes += log.evicted_changes_after(origin, acknowledged);
    }
    // Batches that a state transfer has covered were never in the log. Each has at least one change.
    lag.changes += std::max(changes, batches);
}

/// True if the peer gets these batches from another node, and need not have reported them yet (ack_exchange.hpp). They
/// are then no evidence of a backlog.
[[nodiscard]] bool is_report_pending(net::monotonic_time now, const replicator& delta,
                                     const replicator::link_state& link, const crdt::replica_id& origin) {
    if (link.peer.is_dependent || origin == delta.self() || link.sender.window().has_any_of(origin)) {
        return false;
    }
    const net::nanoseconds period = delta.options().acks.repeat_interval;
    const logged_batch* const next = delta.log().find(origin, link.peer.has.at(origin) + 1);
    // A periodic ack needs some time to arrive.
    return next != nullptr && now - next->arrived - period < period / 5;
}

[[nodiscard]] lag_reason reason_of_link(const replicator& delta, const replicator::link_state& link,
                                        const session& connection) {
    // A narrower window follows the rate of the link, so it fills whenever the socket does.
    const bool is_window_widest = link.sender.window_limit() == link.sender.window_bytes_max();
    const std::pair<bool, lag_reason> by_priority[] = {
        {connection.is_silent(), lag_reason::peer_silent},
        {!link.peer.has_acked, lag_reason::awaiting_report},
        {link.transfer.is_active(), lag_reason::sending_transfer},
        {link.sender.is_peer_behind(), lag_reason::needs_transfer},
        {connection.is_blocked(), lag_reason::socket_full},
        {link.sender.is_window_full() && is_window_widest, lag_reason::window_full},
        {connection.is_throttled(), lag_reason::socket_full},
        {link.sender.is_window_full(), lag_reason::window_full},
        {delta.incoming().is_active_from(link.peer), lag_reason::receiving_transfer},
        {delta.has_open_batch(), lag_reason::pacing},
        {!link.sender.window().empty(), lag_reason::awaiting_ack},
    };
    for (const auto& [applies, reason] : by_priority) {
        if (applies) {
            return reason;
        }
    }
    return lag_reason::idle;
}

[[nodiscard]] lag_reason reason_of_unlinked(node_id node, const mesh& sessions) {
    const session_table::history past = sessions.history_of(node);
    if (sessions.is_cut(node) || past.last_reason == close_reason::cut) {
        return lag_reason::cut;
    }
    if (sessions.is_refused(node)) {
        return lag_reason::refused;
    }
    if (past.last_reason == close_reason::leaving) {
        return lag_reason::peer_left;
    }
    if (past.last_reason == close_reason::too_slow) {
        return lag_reason::timed_out;
    }
    if (past.last_reason == close_reason::protocol_violation) {
        return lag_reason::protocol_violation;
    }
    return past.ended.sessions > 0 ? lag_reason::connection_lost : lag_reason::never_linked;
}

/// Returns the backlog of a member, as far as this node knows the member's vector. `known` may be null.
[[nodiscard]] member_lag backlog_of(net::monotonic_time now, const replicator& delta,
                                    const known_peer* known) {
    const auto link = std::ranges::find_if(delta.links(), [&](const auto& each) {
        return known != nullptr && each.second.peer.peer == known->replica;
    });
    lag_status lag;
    bool is_any_pending = false;
    for (const auto& [origin, number] : delta.joined()) {
        if (known == nullptr) {
            add_backlog(lag, now, delta.log(), origin, 0, number);
        } else if (known->is_retired ? origin.node == delta.self().node : origin != known->replica) {
            if (link != delta.links().end() && is_report_pending(now, delta, link->second, origin)) {
                is_any_pending = true;
            } else {
                add_backlog(lag, now, delta.log(), origin, known->has.at(origin), number);
            }
        }
    }
    return {.changes = lag.changes, .age = lag.age, .is_report_pending = is_any_pending};
}

} // namespace

lag_status lag_of_link(net::monotonic_time now, const replicator& delta, const replicator::link_state& link,
                       const session& connection) {
    lag_status lag{.reason = reason_of_link(delta, link, connection)};
    // Before the first report on this link, earlier links may have reported the peer's batches.
    const known_peer* const known = delta.others().peers().find(link.peer.peer);
    const batch_vector& has = link.peer.has_acked || known == nullptr ? link.peer.has : known->has;
    bool is_any_pending = false;
    for (const auto& [origin, number] : delta.joined()) {
        if (origin == link.peer.peer) {
            continue;
        }
        if (is_report_pending(now, delta, link, origin)) {
            is_any_pending = true;
        } else {
            add_backlog(lag, now, delta.log(), origin, has.at(origin), number);
        }
    }
    if (lag.reason == lag_reason::idle && (lag.batches > 0 || is_any_pending)) {
        lag.reason = lag_reason::other_source;
    }
    return lag;
}

lag_status lag_of_unlinked(net::monotonic_time now, const replicator& delta, const known_peer& peer,
                           const mesh& sessions) {
    lag_status lag{.reason = reason_of_unlinked(peer.replica.node, sessions)};
    // The vector of an absent node keeps only the entries for this node's batches (peer_table.hpp).
    add_backlog(lag, now, delta.log(), delta.self(), peer.has.at(delta.self()),
                delta.joined().at(delta.self()));
    return lag;
}

cluster_lag lag_of_cluster(net::monotonic_time now, const replicator& delta, std::size_t unbatched,
                           const convergence_status& compared) {
    const ack_exchange& acks = delta.acks();
    cluster_lag all{.self = delta.self().node};
    all.is_incomplete = !acks.has_opened() || std::ranges::any_of(acks.links(), [](const auto& each) {
        return !each.second.has_acked;
    });
    batch_vector anywhere;
    for (const node_id node : delta.others().other_nodes()) {
        const known_peer* const known = delta.others().find_latest(node);
        member_lag& row = all.members.emplace_back(backlog_of(now, delta, known));
        row.node = node;
        row.changes += unbatched;
        if (known == nullptr) {
            continue;
        }
        anywhere.merge(known->has);
        if (known->links > 0) {
            row.reached = member_route::linked;
        }
        const auto result = std::ranges::find(compared.peers, known->replica, &peer_convergence::peer);
        if (result != compared.peers.end() && result->state == agreement::different) {
            row.differing_objects = std::max<std::uint64_t>(result->differing_objects, 1);
        }
    }
    for (const auto& [origin, number] : anywhere) {
        all.missing_batches += batch_vector::distance(delta.joined().at(origin), number);
    }
    return all;
}

void add_lag(const cluster_lag& copy, cluster_lag& all) {
    all.missing_batches += copy.missing_batches;
    all.is_incomplete = all.is_incomplete || copy.is_incomplete;
    for (const member_lag& each : copy.members) {
        if (const auto row = std::ranges::find(all.members, each.node, &member_lag::node);
            row != all.members.end()) {
            row->changes += each.changes;
            row->age = std::max(row->age, each.age);
            row->differing_objects += each.differing_objects;
            row->is_report_pending = row->is_report_pending || each.is_report_pending;
            // A linked member that lacks its copy has reported nothing about the shard.
            all.is_incomplete = all.is_incomplete || (each.reached == member_route::unreachable &&
                                                      row->reached != member_route::unreachable);
        }
    }
}

} // namespace phoenix::replication::detail
