#include "node/early_writes.hpp"

#include <phoenix/replication/detail/identity.hpp>

#include "cluster/clock_rules.hpp"
#include "cluster/lifting.hpp"

#include <fmt/format.h>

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

void early_writes::expect_loaded() const {
    if (!shard_.life().has_data()) {
        throw_error(
            errc::not_ready,
            fmt::format("editing a value that node {} does not have: the node is still loading, so the value "
                        "may exist elsewhere: await node::caught_up() first, or use set() or put()",
                        shard_.self().node));
    }
}

bool early_writes::has_only_private_writes() const {
    return shard_.delta().others().known_nodes() == 0 &&
           std::ranges::all_of(shard_.delta().covered(), [&](const auto& each) {
               const auto& [origin, number] = each;
               return origin.node == shard_.self().node;
           });
}

void early_writes::describe(codec::welcome& greeting) const {
    greeting.stamp_time_us = shard_.objects().stamp_time(shard_.objects().wall_time());
    greeting.is_time_checked = !ledger_.is_fresh();
    crdt::dot_vector closed = ledger_.completed().ended;
    closed.merge(ledger_.promised().ended);
    closed.merge(heard_);
    for (const crdt::dot_vector::entry& each : closed) {
        greeting.closed.push_back(to_wire(each.replica));
    }
}

void early_writes::hear(const session_peer& peer) {
    if (ledger_.is_fresh() && peer.stamp_time_us != 0) {
        const std::uint64_t own = shard_.objects().stamp_time(shard_.objects().wall_time());
        const std::chrono::microseconds lead(static_cast<std::int64_t>(peer.stamp_time_us - own));
        const bool is_wrong = lead < -clock_tolerance || (lead > clock_tolerance && peer.is_time_checked);
        shift_ = is_wrong ? lead : std::chrono::microseconds(0);
    }
    for (const codec::identity& each : peer.closed) {
        if (peer.cluster_id != 0 && ledger_.is_fresh() &&
            shard_.guard().is_valid_incarnation(each.incarnation)) {
            heard_.advance(from_wire(each), crdt::dot_vector::closed);
        }
    }
}

net::task<> early_writes::move_writes(bool joins_cluster) {
    const auto awaits_snapshot = [this] {
        return ledger_.is_fresh() && shard_.has_disk() && has_only_private_writes() &&
               (shard_.disk()->needs_snapshot() || shard_.disk()->is_writing_snapshot());
    };
    // An earlier process may have written under a fast clock that has been set right since.
    const auto excess = [this](std::chrono::microseconds shift) {
        const object_store& objects = shard_.objects();
        const std::chrono::microseconds lead(static_cast<std::int64_t>(
            objects.timestamps().last().wall_us - objects.stamp_time(objects.wall_time())));
        return ledger_.is_fresh() && lead + shift > clock_tolerance && has_only_private_writes()
                   ? lead + shift
                   : std::chrono::microseconds(0);
    };
    if ((heard_.empty() || !joins_cluster) && shift_.count() == 0 && excess({}).count() == 0 &&
        renamed_.empty() && !awaits_snapshot()) {
        co_return;
    }
    // A snapshot or a transfer that spans the renaming would bring the old names back.
    co_await shard_.ticked().until([this] {
        return !ledger_.is_fresh() || (!shard_.delta().is_receiving_transfer() &&
                                       !(shard_.has_disk() && shard_.disk()->is_writing_snapshot()));
    });
    batch_vector origins = shard_.delta().covered();
    origins.advance(shard_.self(), 1);
    crdt::detail::replica_renaming renaming =
        plan_renaming(origins, joins_cluster ? heard_ : crdt::dot_vector());
    const std::chrono::microseconds shift = std::exchange(shift_, {});
    shard_.objects().stamp_lead() += shift;
    if (has_only_private_writes() && shard_.objects().timestamps().last() != crdt::timestamp()) {
        renaming.time_shift_us = (shift - excess(shift)).count();
    }
    if (ledger_.is_fresh() && !renaming.empty()) {
        // Peers rely on the vector of one incarnation never losing an entry.
        incarnations_.renew_above(renaming(shard_.self()).incarnation);
        shard_.rename_origins(renaming);
        renamed_ = shard_.delta().joined();
    }
    // Otherwise, a crash could leave the old names or timestamps on this disk, and the new ones at a peer.
    co_await shard_.ticked().until([&] {
        return !shard_.has_disk() || (renamed_.leq(shard_.disk()->durable().entries()) && !awaits_snapshot());
    });
    renamed_ = {};
}

} // namespace phoenix::replication::detail
