#include "transport/session_table.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/result.hpp>

#include "transport/session.hpp"

#include <fmt/format.h>

#include <iterator>
#include <limits>
#include <ranges>
#include <utility>

namespace phoenix::replication {

namespace {

/// Returns true if the node with the lower id dialled the connection. `side` is the side of `self`.
[[nodiscard]] bool is_dialled_by_lower(handshake::side side, node_id self, node_id peer) noexcept {
    return (side == handshake::side::dialer) == (self < peer);
}

void add_session(link_totals& totals, const session& added) noexcept {
    const compression_figures packing = added.packing();
    ++totals.sessions;
    totals.received_bytes += added.own_traffic().received_bytes;
    totals.sent_bytes += added.own_traffic().sent_bytes;
    totals.raw_bytes += packing.raw_bytes;
    totals.compressed_bytes += packing.compressed_bytes;
    totals.compression_time += packing.time;
}

} // namespace

session* session_table::find(node_id node) const noexcept {
    const auto after = sessions_.upper_bound({node, std::numeric_limits<std::uint64_t>::max()});
    if (after == sessions_.begin()) {
        return nullptr;
    }
    const auto& [process, latest] = *std::prev(after);
    return process.node == node ? latest : nullptr;
}

session* session_table::find(const crdt::replica_id& process) const noexcept {
    const auto found = sessions_.find(process);
    return found != sessions_.end() ? found->second : nullptr;
}

std::vector<session*> session_table::all() const {
    const auto found = std::views::values(sessions_);
    return {found.begin(), found.end()};
}

std::optional<handshake_refused> session_table::check(const crdt::replica_id& peer,
                                                      const link_route& route) const {
    const handshake::side side = route.side;
    if (route.expected != 0 && route.expected != peer.node) {
        return handshake_refused(close_reason::replaced,
                                 fmt::format("node {} expected node {} at {}, found node {}", self_,
                                             route.expected, route.address, peer.node));
    }
    if (const node_id next = route.relay != 0 ? route.relay : peer.node; is_cut(next)) {
        return handshake_refused(close_reason::cut,
                                 fmt::format("node {} was told to have no link to node {}", self_, next));
    }
    const session* const present = find(peer);
    if (present == nullptr && peer.node == codec::admin_node &&
        count(node_id(codec::admin_node)) >= admin_clients_max) {
        return handshake_refused(close_reason::too_many_admin_clients,
                                 fmt::format("node {} already serves {} admin clients: try again later",
                                             self_, admin_clients_max));
    }
    if (present == nullptr && peer.node == codec::client_node && count(peer.node) >= clients_max_) {
        return handshake_refused(
            close_reason::too_many_admin_clients,
            fmt::format("node {} already serves {} clients: use another member, or raise "
                        "node_options::clients.clients_max",
                        self_, clients_max_));
    }
    const bool is_relayed = route.relay != 0;
    if (present == nullptr || (is_relayed ? present->is_silent() : present->relay() != 0)) {
        return std::nullopt;
    }
    if (side == handshake::side::dialer) {
        // A new connection would end the calls on a session that works.
        return handshake_refused(close_reason::replaced,
                                 fmt::format("node {} already has a session with node {}", self_, peer.node));
    }
    if (is_relayed && present->relay() == 0) {
        // The direct link may have failed in one direction only.
        return std::nullopt;
    }
    if (is_dialled_by_lower(present->side(), self_, peer.node) &&
        !is_dialled_by_lower(side, self_, peer.node)) {
        return handshake_refused(close_reason::replaced,
                                 "the nodes keep the session that was dialled by the node with the lower id");
    }
    return std::nullopt;
}

void session_table::insert(session& added) {
    const crdt::replica_id& peer = added.peer().replica;
    const bool is_new = sessions_.emplace(peer, &added).second;
    PHOENIX_ASSERT(is_new, "a node has at most one session with each process", peer.node, peer.incarnation);
    peers_ += added.peer().is_admin_client() ? 0 : 1;
    check_invariants();
}

std::size_t session_table::count(node_id node) const noexcept {
    const auto end = sessions_.upper_bound({node, std::numeric_limits<std::uint64_t>::max()});
    return static_cast<std::size_t>(std::distance(sessions_.lower_bound({node, 0}), end));
}

void session_table::check_invariants() const {
    PHOENIX_ASSERT(count(node_id(codec::admin_node)) <= admin_clients_max,
                   "the number of admin clients stays within its limit", count(node_id(codec::admin_node)));
    for (const auto& [process, each] : sessions_) {
        PHOENIX_ASSERT(each->peer().replica == process, "the table lists each session under its peer",
                       process.node, each->peer().replica.node);
        PHOENIX_ASSERT(!is_cut(each->relay() != 0 ? each->relay() : process.node),
                       "no session uses a link that is cut", process.node, self_);
    }
}

bool session_table::erase(const session& gone, std::string why, std::optional<close_reason> reason) {
    const auto found = sessions_.find(gone.peer().replica);
    if (found == sessions_.end() || found->second != &gone) {
        return false;
    }
    sessions_.erase(found);
    peers_ -= gone.peer().is_admin_client() ? 0 : 1;
    known_node& node = nodes_[gone.peer().replica.node];
    node.last_end = std::move(why);
    add_session(node.past.ended, gone);
    node.past.last_reason = reason;
    node.past.last_rank = ++ended_sessions_;
    node.notify();
    check_invariants();
    return true;
}

session_table::history session_table::history_of(node_id node) const noexcept {
    const auto found = nodes_.find(node);
    return found != nodes_.end() ? found->second.past : history();
}

link_totals session_table::totals_of(node_id node) const noexcept {
    link_totals totals = history_of(node).ended;
    for (auto each = sessions_.lower_bound({node, 0}); each != sessions_.end() && each->first.node == node;
         ++each) {
        add_session(totals, *each->second);
    }
    return totals;
}

std::string session_table::last_end(node_id node) const {
    const auto found = nodes_.find(node);
    return found != nodes_.end() ? found->second.last_end : std::string();
}

void session_table::set_cut(node_id node, bool is_cut) {
    known_node& known = nodes_[node];
    known.heals += known.is_cut && !is_cut ? 1 : 0;
    if (known.is_cut && !is_cut && known.past.last_reason == close_reason::cut) {
        known.past.last_reason.reset();
    }
    known.is_cut = is_cut;
    known.notify();
    check_invariants();
}

bool session_table::is_cut(node_id node) const noexcept {
    const auto found = nodes_.find(node);
    return found != nodes_.end() && found->second.is_cut;
}

std::uint64_t session_table::heals(node_id node) const noexcept {
    const auto found = nodes_.find(node);
    return found != nodes_.end() ? found->second.heals : 0;
}

bool session_table::has_several_addresses(node_id node) const noexcept {
    const auto found = nodes_.find(node);
    return found != nodes_.end() && found->second.has_several_addresses;
}

void session_table::note_address(const crdt::replica_id& peer, const std::string& address) {
    known_node& known = nodes_[peer.node];
    known.has_several_addresses =
        known.incarnation == peer.incarnation && (known.has_several_addresses || known.address != address);
    known.incarnation = peer.incarnation;
    known.address = address;
}

void session_table::set_announced(node_id node, const std::string& address) {
    if (known_node& known = nodes_[node]; known.announced != address) {
        known.announced = address;
        known.notify();
    }
}

bool session_table::has_direct(const crdt::replica_id& process) const noexcept {
    const session* const present = find(process);
    return present != nullptr && present->relay() == 0;
}

void session_table::notify(node_id node) noexcept {
    if (const auto found = nodes_.find(node); found != nodes_.end()) {
        found->second.notify();
    }
}

net::task<> session_table::until_missing(crdt::replica_id peer) {
    while (has_direct(peer) || is_cut(peer.node)) {
        const auto woken = co_await net::as_result(nodes_[peer.node].changed.wait());
        if (!woken) {
            co_return co_await net::detail::fail_with(net::detail::failure_of(woken));
        }
    }
}

} // namespace phoenix::replication
