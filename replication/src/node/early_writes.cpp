#include "node/early_writes.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include "cluster/lifting.hpp"

#include <algorithm>

namespace phoenix::replication::detail {

crdt::detail::replica_renaming plan_renaming(const batch_vector& origins, const crdt::dot_vector& closed) {
    // The offset sets apart two processes of one node, whose writes different newcomers may bring along. It is small,
    // since the names must stay below the node's next incarnation. That one may directly follow the closed ones.
    constexpr std::uint64_t offsets = 256;
    crdt::detail::replica_renaming renaming;
    for (const auto& [last, counter] : closed) {
        std::uint64_t name = 0;
        for (const auto& [origin, number] : origins) {
            if (origin.node == last.node && origin <= last) {
                name = name != 0 ? name + 1 : last.incarnation + 2 + origin.incarnation % offsets;
                renaming.incarnations.emplace_back(origin, name);
            }
        }
    }
    return renaming;
}

void lift_newcomers(member_list& known, const codec::raft_member_list& first) {
    for (const codec::list_row& listed : first.rows) {
        const auto row = known.rows().find(node_id(listed.node));
        const std::uint64_t began = row != known.rows().end() ? row->second.first_incarnation : 0;
        const std::uint64_t ban = std::max(listed.ban, listed.left_in);
        if (listed.node != known.self() && !listed.is_member() && began != 0 && began <= ban) {
            known.merge({.node = listed.node, .first_incarnation = lifted_above(began, ban)});
        }
    }
}

bool is_ban_of_copy(const session_peer& peer, std::uint64_t first) noexcept {
    const std::uint64_t known = peer.receiver_first_incarnation;
    return is_same_copy(first, known) && known <= peer.receiver_ban;
}

void early_writes::describe(codec::welcome& greeting) const {
    crdt::dot_vector closed = ledger_.completed().ended;
    closed.merge(ledger_.promised().ended);
    closed.merge(heard_);
    for (const crdt::dot_vector::entry& each : closed) {
        greeting.closed.push_back(to_wire(each.replica));
    }
}

void early_writes::hear(const session_peer& peer) {
    for (const codec::identity& each : peer.closed) {
        if (peer.cluster_id != 0 && ledger_.is_fresh() &&
            shard_.guard().is_valid_incarnation(each.incarnation)) {
            heard_.advance(from_wire(each), crdt::dot_vector::closed);
        }
    }
}

net::task<> early_writes::move_above_closed() {
    if (heard_.empty()) {
        co_return;
    }
    // A snapshot or a transfer that spans the renaming would bring the old names back.
    co_await shard_.ticked().until([this] {
        return !ledger_.is_fresh() || (!shard_.delta().is_receiving_transfer() &&
                                       !(shard_.has_disk() && shard_.disk()->is_writing_snapshot()));
    });
    batch_vector origins = shard_.delta().covered();
    origins.advance(shard_.self(), 1);
    if (const auto renaming = plan_renaming(origins, heard_);
        ledger_.is_fresh() && !renaming.incarnations.empty()) {
        // Peers rely on the vector of one incarnation never losing an entry.
        incarnations_.renew_above(renaming(shard_.self()).incarnation);
        shard_.rename_origins(renaming);
        renamed_ = shard_.delta().joined();
    }
    // Otherwise, a crash could leave the old names on this disk, and the new ones at a peer.
    co_await shard_.ticked().until(
        [this] { return !shard_.has_disk() || renamed_.leq(shard_.disk()->durable().entries()); });
    renamed_ = {};
}

} // namespace phoenix::replication::detail
