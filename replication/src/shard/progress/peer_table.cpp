#include "shard/progress/peer_table.hpp"

#include <algorithm>
#include <utility>

namespace phoenix::replication {

void peer_table::link_up(const crdt::replica_id& replica) {
    known_peer& known = peers_[replica.node];
    if (replica > known.replica) {
        known = {.replica = replica, .links = known.links};
    }
    ++known.links;
    known.is_retired = false;
    ++changes_;
}

void peer_table::link_down(node_id node) {
    for (auto& [id, known] : peers_) {
        if (id == node) {
            --known.links;
        } else if (known.links == 0 && !known.is_retired) {
            retire(known);
        }
    }
}

void peer_table::retire(known_peer& known) const {
    batch_vector kept;
    for (const auto& [origin, number] : known.has) {
        if (origin.node == self_) {
            kept.advance(origin, number);
        }
    }
    known.has = std::move(kept);
    known.is_retired = true;
}

const known_peer* peer_table::find(node_id node) const noexcept {
    const auto found = peers_.find(node);
    return found != peers_.end() ? &found->second : nullptr;
}

const known_peer* peer_table::find(const crdt::replica_id& replica) const noexcept {
    const known_peer* const known = find(replica.node);
    return known != nullptr && known->replica == replica ? known : nullptr;
}

known_peer* peer_table::find_mutable(const crdt::replica_id& replica) noexcept {
    const auto found = peers_.find(replica.node);
    return found != peers_.end() && found->second.replica == replica ? &found->second : nullptr;
}

void peer_table::raise(known_peer& known, const crdt::replica_id& origin, std::uint64_t number) {
    if (known.has.at(origin) < number) {
        known.has.advance(origin, number);
        ++changes_;
    }
}

void peer_table::raise_vector(const crdt::replica_id& replica, const crdt::replica_id& origin,
                              std::uint64_t number) {
    if (known_peer* const known = find_mutable(replica)) {
        raise(*known, origin, number);
    }
}

void peer_table::raise_vector(const crdt::replica_id& replica, const batch_vector& has) {
    if (known_peer* const known = find_mutable(replica)) {
        for (const auto& [origin, number] : has) {
            raise(*known, origin, number);
        }
    }
}

void peer_table::raise_times(const crdt::replica_id& replica, std::uint64_t joined_us,
                             std::uint64_t stable_us) noexcept {
    known_peer* const known = find_mutable(replica);
    if (known != nullptr && (joined_us > known->joined_us || stable_us > known->stable_us)) {
        known->joined_us = std::max(known->joined_us, joined_us);
        known->stable_us = std::max(known->stable_us, stable_us);
        ++changes_;
    }
}

void peer_table::forget_times_after(std::uint64_t time_us) noexcept {
    for (auto& [node, known] : peers_) {
        known.joined_us = known.joined_us > time_us ? 0 : known.joined_us;
        known.stable_us = known.stable_us > time_us ? 0 : known.stable_us;
    }
}

} // namespace phoenix::replication
