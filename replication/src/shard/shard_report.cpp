#include "shard/shard_report.hpp"

#include <algorithm>
#include <cstdint>
#include <vector>

namespace phoenix::replication::detail {

convergence_status convergence_of(const shard& data) {
    convergence_status result = data.repairs().status();
    sum_up(data, result);
    return result;
}

void sum_up(const shard& data, convergence_status& result) {
    const std::vector<node_id> members = data.others().other_nodes();
    result.other_members = members.size();
    result.converged_members = 0;
    for (peer_convergence& row : result.peers) {
        row.differing_ratio = static_cast<double>(row.differing_objects) /
                              static_cast<double>(std::max<std::uint64_t>(result.objects, 1));
        // Of several processes with one node id, only the latest counts.
        const known_peer* const latest = data.others().find_latest(row.peer.node);
        if (row.state == agreement::equal && latest != nullptr && latest->replica == row.peer &&
            std::ranges::binary_search(members, row.peer.node)) {
            ++result.converged_members;
        }
    }
}

void add_data_status(net::monotonic_time now, const shard& data, node_status& status) {
    const object_store& objects = data.objects();
    const replicator& delta = data.delta();
    const garbage_collector& gc = data.collector();
    status.self = data.self();
    status.phase = data.phase();
    status.loading_obstacle = data.loading_obstacle();
    status.lenient_starts = data.lenient_starts();
    status.is_fenced = data.is_fenced();
    status.is_time_provisional = objects.is_time_provisional();
    status.objects = objects.size();
    status.pending_objects = objects.pending();
    status.buffered_bytes = delta.log().bytes();
    status.buffered_batches = delta.log().batches();
    status.evicted_batches = delta.log().evicted();
    status.receives_transfer = delta.is_receiving_transfer();
    status.convergence = convergence_of(data);
    status.gc = gc.status(now);
    status.memory.batches.used = delta.log().bytes();
    status.memory.gc.used = gc.copied_bytes();
    status.memory.types = gc.census().types();
    for (const type_memory& each : status.memory.types) {
        status.memory.objects_used += each.bytes;
    }
    status.memory.auxiliary = gc.census().auxiliary();
    status.memory.is_full = objects.is_memory_full();
    status.delta = delta.counters();
}

} // namespace phoenix::replication::detail
