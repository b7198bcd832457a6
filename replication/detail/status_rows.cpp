#include <phoenix/replication/detail/status_rows.hpp>

#include <algorithm>
#include <utility>

namespace phoenix::replication::detail {

std::vector<link_status> link_rows(const delta_machine& delta, const protocol_host& protocols) {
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
        row.received_bytes = connection->total().received_bytes;
        row.sent_bytes = connection->total().sent_bytes;
        row.queued_bytes = connection->queued_bytes();
        row.packing = connection->packing();
        row.unacknowledged_bytes = link.sender.window().bytes();
        row.sends_transfer = link.transfer.is_active();
        rows.push_back(std::move(row));
    }
    std::ranges::sort(rows, {}, &link_status::peer);
    return rows;
}

std::vector<peer_status> peer_rows(const delta_machine& delta, const mesh& sessions) {
    std::uint64_t batches = 0;
    for (const auto& [origin, number] : delta.joined()) {
        batches += number;
    }
    std::vector<peer_status> rows;
    for (const auto& [id, known] : delta.reports().peers().all()) {
        peer_status row;
        row.replica = known.replica;
        row.is_linked = sessions.find(id) != nullptr;
        row.is_cut = sessions.is_cut(id);
        row.is_member = delta.reports().members().is_listed(id);
        // From this node's total, subtract the batches that the peer made, and then the others that it has joined. The
        // loop runs over the peer's vector rather than this node's, since an absent peer's vector is much shorter.
        row.batches_behind = batches - delta.joined().at(known.replica);
        for (const auto& [origin, number] : known.has.entries()) {
            if (origin != known.replica) {
                row.batches_behind -= std::min(number, delta.joined().at(origin));
            }
        }
        row.has = known.has.entries();
        rows.push_back(std::move(row));
    }
    return rows;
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
