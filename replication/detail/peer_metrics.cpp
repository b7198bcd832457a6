#include <phoenix/replication/detail/node_metrics.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace phoenix::replication::detail {

namespace {

using telemetry::metric_writer;

void write_lag(metric_writer& out, const std::string& peer, const lag_status& lag) {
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

void write_transfer(metric_writer& out, const std::string& peer, const char* direction,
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

void write_link(metric_writer& out, const link_status& link) {
    const std::string peer = std::to_string(link.peer.node);
    const telemetry::label_set labels{{"peer", peer}};
    out.gauge("phoenix_link_info", "Always 1. The label 'software' has the peer's reported name and version.")
        .add({{"peer", peer}, {"software", link.software}}, 1);
    out.gauge("phoenix_link_round_trip_seconds", "Round-trip time of the last ping.")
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
        .add(labels, totals.packed_bytes);
    out.counter("phoenix_link_compression_seconds_total", "Time spent compressing data for the peer.")
        .add(labels, totals.compression_time);
    write_transfer(out, peer, "out", link.outgoing_transfer);
    write_transfer(out, peer, "in", link.incoming_transfer);
}

/// Returns the row of the latest process for each node id. An overtaken process may be linked, too.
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

void write_peer_metrics(metric_writer& out, const node_status& status) {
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
