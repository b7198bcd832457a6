#include "node/node_metrics.hpp"

#include <phoenix/config.hpp>

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace phoenix::replication::detail {

namespace {

using telemetry::metric_writer;

[[gnu::cold]] void write_identity(metric_writer& out, const node_status& status) {
    out.gauge("phoenix_node_info", "Always 1. The labels describe the node.")
        .add({{"cluster", status.cluster},
              {"driver", status.driver},
              {"id", std::to_string(status.self.node)},
              {"version", PHOENIX_VERSION_STRING}},
             1);
    auto phase = out.gauge("phoenix_node_phase", "1 for the present phase of the node, 0 for the others.");
    phase.add({{"phase", "loading"}}, status.phase == codec::node_phase::loading);
    phase.add({{"phase", "open"}}, status.phase == codec::node_phase::open);
    phase.add({{"phase", "stopping"}}, status.phase == codec::node_phase::stopping);
    out.counter("phoenix_node_lenient_starts_total", "Times that the node has opened without evidence.")
        .add(status.lenient_starts);
    out.gauge("phoenix_node_fenced", "1 if a later process has the id of this node.").add(status.is_fenced);
    out.gauge("phoenix_cluster_time_seconds", "The cluster time, since 1970.")
        .add(std::chrono::microseconds(status.cluster_time));
    out.gauge("phoenix_cluster_time_provisional",
              "1 until enough members have confirmed the time of this node.")
        .add(status.is_time_provisional);
    out.gauge("phoenix_cluster_time_offset_seconds", "The cluster time minus the time of the machine.")
        .add(std::chrono::duration<double>(status.clock_offset).count());
    out.gauge("phoenix_objects", "Objects in the store.").add(status.objects);
}

[[gnu::cold]] void write_membership(metric_writer& out, const node_status& status) {
    auto peers = out.gauge("phoenix_peers", "Other nodes that this node knows.");
    peers.add({{"state", "linked"}}, status.peer_counts.linked);
    peers.add({{"state", "unlinked"}}, status.peer_counts.unlinked);
    peers.add({{"state", "former"}}, status.peer_counts.former);
    auto guests = out.gauge("phoenix_guests", "Guests that have an id, by their link to this node.");
    guests.add({{"state", "linked"}}, status.guests.linked);
    guests.add({{"state", "absent"}}, status.guests.absent);
    out.gauge("phoenix_refused_nodes", "Nodes whose last incoming connection was refused by either side.")
        .add(status.refusals.size());
    const mesh_counters& counted = status.sessions;
    auto connections = out.counter("phoenix_connections_total", "Connections with other nodes.");
    connections.add({{"direction", "in"}}, counted.accepted);
    connections.add({{"direction", "out"}}, counted.dialled);
    out.counter("phoenix_connections_refused_total", "Connections whose handshake failed.")
        .add(counted.refused);
    out.counter("phoenix_connections_evicted_total", "Handshakes that were ended to make room for others.")
        .add(counted.evicted);
    out.counter("phoenix_sessions_total", "Connections that became sessions.").add(counted.sessions);
    out.gauge("phoenix_relaying_links", "Links between other members that this node carries.")
        .add(counted.relaying);
    out.gauge("phoenix_clients", "Linked processes that keep a copy without being members.")
        .add(status.clients.linked);
    auto writes = out.counter("phoenix_client_writes_total", "Writes of these clients.");
    writes.add({{"result", "applied"}}, status.clients.applied_writes);
    writes.add({{"result", "rejected"}}, status.clients.rejected_writes);
}

[[gnu::cold]] void write_delta(metric_writer& out, const node_status& status) {
    const delta_counters& counted = status.delta;
    out.gauge("phoenix_delta_pending_objects", "Objects with local changes that are in no batch yet.")
        .add(status.pending_objects);
    auto batches = out.counter("phoenix_delta_batches_total", "Batches, by the event that was counted.");
    batches.add({{"event", "made"}}, counted.batches_made);
    batches.add({{"event", "sent"}}, counted.batches_sent);
    batches.add({{"event", "joined"}}, counted.batches_joined);
    batches.add({{"event", "redundant"}}, counted.batches_redundant);
    batches.add({{"event", "evicted"}}, status.evicted_batches);
    out.counter("phoenix_delta_source_switches_total", "Times that a late source of batches was replaced.")
        .add(counted.source_switches);
    out.gauge("phoenix_delta_logged_batches", "Batches in the log.").add(status.buffered_batches);
    auto transfers =
        out.counter("phoenix_delta_transfers_total",
                    "State transfers that this node has begun to send, or has received completely.");
    transfers.add({{"direction", "out"}}, counted.transfers_sent);
    transfers.add({{"direction", "in"}}, counted.transfers_joined);
    out.counter("phoenix_delta_published_objects_total", "Objects whose whole state was sent in a batch.")
        .add(counted.objects_published);
    out.counter("phoenix_delta_refused_timestamps_total", "Received timestamps that were too far ahead.")
        .add(counted.stamps_refused);
}

[[gnu::cold]] void write_repair(metric_writer& out, const convergence_status& status) {
    out.counter("phoenix_repair_objects_total", "Objects that were repaired.").add(status.repaired);
    out.counter("phoenix_repair_busy_seconds_total", "Time spent on hashing, comparing and repairing.")
        .add(status.busy);
    out.gauge("phoenix_repair_last_round_timestamp_seconds", "The cluster time of the last comparison, or 0.")
        .add(std::chrono::microseconds(status.compared_us));
    out.gauge("phoenix_repair_converged_ratio",
              "The share of the other members that are linked and were equal at their last comparison.")
        .add(status.converged_ratio());
}

[[gnu::cold]] void write_gc(metric_writer& out, const gc_status& status) {
    out.gauge("phoenix_gc_removed_objects", "Objects that are removed but not yet collected.")
        .add(status.removed_objects);
    out.gauge("phoenix_gc_pinned_bytes", "A lower bound on the memory that garbage collection will free.")
        .add(status.pinned_bytes);
    out.gauge("phoenix_gc_waiting_seconds", "Time since the current garbage collection began.")
        .add(status.waiting);
    auto blocked =
        out.gauge("phoenix_gc_blocked", "1 for the node that a step of garbage collection waits for.");
    if (status.blocked_by != 0) {
        blocked.add({{"peer", std::to_string(status.blocked_by)}, {"step", "collect"}}, 1);
    }
    if (status.fold_blocked_by != 0) {
        blocked.add({{"peer", std::to_string(status.fold_blocked_by)}, {"step", "fold"}}, 1);
    }
    out.gauge("phoenix_gc_absent_members", "Unreachable members that expiry and garbage collection wait for.")
        .add(status.absent.size());
    out.counter("phoenix_gc_collected_objects_total", "Removed objects that were collected.")
        .add(status.collected_objects);
    out.counter("phoenix_gc_folded_objects_total",
                "Objects in which the shares of former incarnations were merged.")
        .add(status.folded_objects);
    out.counter("phoenix_gc_early_collections_total",
                "Times that tombstones were dropped without an absent member.")
        .add(status.early_collections);
    out.counter("phoenix_gc_early_expirations_total",
                "Expired objects that were removed without an absent member, to make room for a write.")
        .add(status.early_expirations);
    out.counter("phoenix_gc_late_renewals_total", "Renewals that arrived after their object had expired.")
        .add(status.late_renewals);
}

[[gnu::cold]] void write_durability(metric_writer& out, const durability_status& status) {
    auto sizes = out.gauge("phoenix_disk_used_bytes", "Size of the journal and of the last snapshot.");
    sizes.add({{"file", "journal"}}, status.journal_bytes);
    sizes.add({{"file", "snapshot"}}, status.snapshot_bytes);
    out.counter("phoenix_disk_snapshots_total", "Snapshots that were written.").add(status.snapshots);
    out.counter("phoenix_disk_interruptions_total",
                "Times that a failed, full or slow disk stopped the journal.")
        .add(status.interruptions);
    out.gauge("phoenix_disk_writable", "0 while the disk is full or has failed.").add(status.accepts_changes);
    out.gauge("phoenix_disk_behind", "1 while changes are made faster than the disk writes them.")
        .add(status.is_behind);
    out.gauge("phoenix_disk_damaged", "1 if data could not be read, and no peer has replaced it yet.")
        .add(status.is_damaged);
}

[[gnu::cold]] void write_buffers(metric_writer& out, const node_status& status) {
    auto used = out.gauge("phoenix_buffer_used_bytes", "Present size of a buffer.");
    auto limit = out.gauge("phoenix_buffer_limit_bytes", "Maximum size of a buffer.");
    const auto add = [&](const char* name, const buffer_status& buffer) {
        used.add({{"buffer", name}}, buffer.used);
        limit.add({{"buffer", name}}, buffer.share);
    };
    add("batches", status.memory.batches);
    add("gc", status.memory.gc);
    if (status.durability) {
        add("journal", status.memory.journal);
    }
    const auxiliary_memory& others = status.memory.auxiliary;
    used.add({{"buffer", "shard_logs"}}, others.shard_logs);
    used.add({{"buffer", "transfers"}}, others.transfers);
    used.add({{"buffer", "raft_logs"}}, others.raft_logs);
    used.add({{"buffer", "views"}}, others.views);
    used.add({{"buffer", "local_fields"}}, others.local_fields);
    auto objects = out.gauge("phoenix_object_memory_bytes", "Estimated memory of the objects of a type.");
    for (const type_memory& each : status.memory.types) {
        objects.add({{"type", each.type}}, each.bytes);
    }
    if (status.memory.limit != 0) {
        out.gauge("phoenix_memory_limit_bytes", "The memory limit of the node.").add(status.memory.limit);
    }
}

[[gnu::cold]] void write_lag(metric_writer& out, const std::string& peer, const lag_status& lag) {
    const telemetry::label_set labels{{"peer", peer}};
    out.gauge("phoenix_peer_backlog_batches", "Batches that the peer has not acknowledged.")
        .add(labels, lag.batches);
    out.gauge("phoenix_peer_backlog_changes", "Changes of objects in the unacknowledged batches.")
        .add(labels, lag.changes);
    out.gauge("phoenix_peer_backlog_bytes", "Size of the unacknowledged batches that are still in the log.")
        .add(labels, lag.bytes);
    out.gauge("phoenix_peer_backlog_age_seconds", "Age of the oldest unacknowledged batch.")
        .add(labels, lag.age);
    out.gauge("phoenix_peer_lag_reason", "1 for the reason why no batches are being sent to the peer.")
        .add({{"peer", peer}, {"reason", std::string(to_string(lag.reason))}}, 1);
}

[[gnu::cold]] void write_transfer(metric_writer& out, const std::string& peer, const char* direction,
                                  const std::optional<transfer_status>& transfer) {
    if (!transfer) {
        return;
    }
    const telemetry::label_set labels{{"direction", direction}, {"peer", peer}};
    out.gauge("phoenix_transfer_objects", "Objects that the present state transfer has carried so far.")
        .add(labels, transfer->objects);
    out.gauge("phoenix_transfer_expected_objects", "Objects that the sender had when the transfer began.")
        .add(labels, transfer->objects_expected);
    out.gauge("phoenix_transfer_bytes", "Bytes that the transfer has carried so far.")
        .add(labels, transfer->bytes);
    out.gauge("phoenix_transfer_elapsed_seconds", "Time since the transfer was requested.")
        .add(labels, transfer->elapsed);
}

[[gnu::cold]] void write_link(metric_writer& out, const link_status& link) {
    const std::string peer = std::to_string(link.peer.node);
    const telemetry::label_set labels{{"peer", peer}};
    out.gauge("phoenix_link_info", "Always 1. The label 'software' has the peer's reported name and version.")
        .add({{"peer", peer}, {"software", link.software}}, 1);
    out.gauge("phoenix_link_relayed",
              "1 if the member in the label 'relay' carries the link, 0 if it is direct.")
        .add({{"peer", peer}, {"relay", std::to_string(link.relay)}}, link.relay != 0 ? 1 : 0);
    out.gauge("phoenix_link_round_trip_seconds", "Median round-trip time of the last three pings.")
        .add(labels, link.round_trip);
    out.gauge("phoenix_link_window_used_bytes",
              "Size of the batches that were sent and are not acknowledged.")
        .add(labels, link.unacknowledged_bytes);
    out.gauge("phoenix_link_window_limit_bytes", "Limit on the size of sent, unacknowledged batches.")
        .add(labels, link.window_bytes);
    out.gauge("phoenix_link_queued_bytes", "Size of the frames that wait for the socket.")
        .add(labels, link.queued_bytes);
    const link_totals& totals = link.totals;
    out.counter("phoenix_link_sessions_total", "Sessions with the peer.").add(labels, totals.sessions);
    out.counter("phoenix_link_sent_bytes_total", "Bytes sent to the peer, after compression.")
        .add(labels, totals.sent_bytes);
    out.counter("phoenix_link_received_bytes_total", "Bytes received from the peer, before decompression.")
        .add(labels, totals.received_bytes);
    out.counter("phoenix_link_compression_input_bytes_total", "Bytes that were compressed for the peer.")
        .add(labels, totals.raw_bytes);
    out.counter("phoenix_link_compression_output_bytes_total",
                "Bytes that compression produced for the peer.")
        .add(labels, totals.compressed_bytes);
    out.counter("phoenix_link_compression_seconds_total", "Time spent compressing data for the peer.")
        .add(labels, totals.compression_time);
    write_transfer(out, peer, "out", link.outgoing_transfer);
    write_transfer(out, peer, "in", link.incoming_transfer);
}

/// Returns the row of the latest process for each node id. A fenced process may be linked, too.
template <class Row>
[[nodiscard]] std::map<std::uint64_t, const Row*> latest_by_node(const std::vector<Row>& rows) {
    std::map<std::uint64_t, const Row*> found;
    for (const Row& each : rows) {
        const Row*& latest = found[each.peer.node];
        if (latest == nullptr || latest->peer < each.peer) {
            latest = &each;
        }
    }
    return found;
}

} // namespace

[[gnu::cold]] void write_node_metrics(metric_writer& out, const node_status& status) {
    write_identity(out, status);
    write_membership(out, status);
    write_delta(out, status);
    write_repair(out, status.convergence);
    write_gc(out, status.gc);
    if (status.durability) {
        write_durability(out, *status.durability);
    }
    write_buffers(out, status);
}

[[gnu::cold]] void write_consistency_metrics(telemetry::metric_writer& out, const wait_totals& writes,
                                             const wait_totals& reads, const wait_totals& tokens,
                                             std::uint64_t tokens_issued) {
    auto waits = out.counter("phoenix_consistency_waits_total", "Finished waits for a level or a token.");
    auto time = out.counter("phoenix_consistency_wait_seconds_total", "Time that these waits took.");
    const auto add = [&](const char* kind, const wait_totals& counted) {
        waits.add({{"kind", kind}, {"outcome", "met"}}, counted.met);
        waits.add({{"kind", kind}, {"outcome", "timed_out"}}, counted.timed_out);
        time.add({{"kind", kind}}, counted.time);
    };
    add("write", writes);
    add("read", reads);
    add("token", tokens);
    out.counter("phoenix_tokens_issued_total", "Causal tokens that this node has issued.").add(tokens_issued);
}

[[gnu::cold]] void write_loop_metrics(metric_writer& out, const net::loop_statistics& counted) {
    out.counter("phoenix_loop_turns_total", "Iterations of the event loop.").add(counted.turns);
    out.counter("phoenix_loop_operations_total", "Operations on sockets and files.").add(counted.operations);
    out.counter("phoenix_loop_inline_completions_total", "Awaits that continued without suspending.")
        .add(counted.inline_completions);
    out.counter("phoenix_loop_posts_total", "Calls that were posted to the loop.").add(counted.posts);
}

[[gnu::cold]] void write_peer_metrics(metric_writer& out, const node_status& status) {
    auto linked = out.gauge("phoenix_peer_linked", "1 if there is a link to the peer.");
    for (const peer_status& each : status.peers) {
        const std::string peer = std::to_string(each.replica.node);
        linked.add({{"peer", peer}}, each.is_linked);
        out.gauge("phoenix_peer_phi", "The failure detector's level of suspicion, from 0 to 300.")
            .add({{"peer", peer}}, each.phi);
        out.gauge("phoenix_peer_suspected", "1 if the peer's heartbeats are overdue.")
            .add({{"peer", peer}}, each.is_suspected);
        write_lag(out, peer, each.lag);
    }
    for (const auto& [node, link] : latest_by_node(status.links)) {
        write_link(out, *link);
    }
    auto differing =
        out.gauge("phoenix_repair_differing_objects", "Differences that the last comparison found.");
    for (const auto& [node, compared] : latest_by_node(status.convergence.peers)) {
        differing.add({{"peer", std::to_string(node)}}, compared->differing_objects);
    }
    auto missing =
        out.gauge("phoenix_target_missing", "1 if a peer is expected at a dialled address, but not linked.");
    for (const target_status& each : status.targets) {
        missing.add({{"address", each.text()}}, each.is_missing());
    }
}

} // namespace phoenix::replication::detail
