#include "shard/progress/peer_table.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

bool known_peer::is_neighbour(node_id node) const noexcept {
    return std::ranges::binary_search(neighbours, node);
}

known_peer* peer_table::meet(const crdt::replica_id& replica) {
    known_peer& known = peers_[replica.node];
    if (replica.incarnation < known.replica.incarnation) {
        return nullptr;
    }
    if (replica != known.replica) {
        known.replica = replica;
        known.has.assign({});
        known.neighbours.clear();
        known.joined_us = 0;
        known.stable_us = 0;
        changes_.note(replica);
    }
    return &known;
}

const known_peer* peer_table::find(node_id node) const noexcept {
    const auto found = peers_.find(node);
    return found != peers_.end() ? &found->second : nullptr;
}

const known_peer* peer_table::find(const crdt::replica_id& replica) const noexcept {
    const known_peer* const known = find(replica.node);
    return known != nullptr && known->replica == replica ? known : nullptr;
}

bool peer_table::raise(known_peer& known, const crdt::replica_id& origin, std::uint64_t number) {
    if (!known.has.advance(origin, number)) {
        return false;
    }
    known.is_retired = false;
    changes_.note(known.replica);
    return true;
}

bool peer_table::raise_vector(const crdt::replica_id& replica, const batch_vector& has) {
    known_peer* const known = meet(replica);
    if (known == nullptr) {
        return false;
    }
    bool any = false;
    for (const auto& [origin, number] : has) {
        any = raise(*known, origin, number) || any;
    }
    return any;
}

bool peer_table::raise_vector(const crdt::replica_id& replica, const crdt::replica_id& origin,
                              std::uint64_t number) {
    known_peer* const known = meet(replica);
    return known != nullptr && raise(*known, origin, number);
}

bool peer_table::raise_times(const crdt::replica_id& replica, std::uint64_t joined_us,
                             std::uint64_t stable_us) {
    known_peer* const known = meet(replica);
    if (known == nullptr || (joined_us <= known->joined_us && stable_us <= known->stable_us)) {
        return false;
    }
    known->joined_us = std::max(known->joined_us, joined_us);
    known->stable_us = std::max(known->stable_us, stable_us);
    changes_.note(replica);
    return true;
}

void peer_table::forget_times_after(std::uint64_t time_us) noexcept {
    for (auto& [node, known] : peers_) {
        known.joined_us = known.joined_us > time_us ? 0 : known.joined_us;
        known.stable_us = known.stable_us > time_us ? 0 : known.stable_us;
    }
}

void peer_table::set_relayed(const crdt::replica_id& replica, net::monotonic_time now) {
    if (known_peer* const known = meet(replica)) {
        if (known->relayed && now - *known->relayed >= absent_after) {
            // Peers may have retired the node in its absence. assign() makes the relays send its whole vector again.
            known->has.assign(known->has.entries());
            changes_.note(replica);
        }
        known->relayed = now;
        known->is_retired = false;
    }
}

void peer_table::meet_on_link(net::monotonic_time now, const crdt::replica_id& replica) {
    known_peer* const known = meet(replica);
    if (known == nullptr) {
        return;
    }
    known->linked = now;
    if (known->relayed) {
        // The node now reports its vector itself, which corrects any mistake of a relay.
        keep_local_entries(*known);
    }
}

void peer_table::set_present(node_id node) {
    if (const auto found = peers_.find(node); found != peers_.end()) {
        found->second.is_retired = false;
        changes_.note(found->second.replica);
    }
}

void peer_table::keep_local_entries(known_peer& known) const {
    batch_vector kept;
    for (const auto& [origin, number] : known.has.entries()) {
        if (origin.node == self_) {
            kept.advance(origin, number);
        }
    }
    // assign() clears the vector's log of changes, so that the whole vector is relayed again.
    known.has.assign(std::move(kept));
}

void peer_table::retire(node_id node) {
    const auto found = peers_.find(node);
    if (found == peers_.end()) {
        return;
    }
    known_peer& known = found->second;
    keep_local_entries(known);
    known.neighbours = std::vector<node_id>();
    known.relayed.reset();
    known.is_retired = true;
}

} // namespace phoenix::replication
