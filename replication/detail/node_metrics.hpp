// The metrics of a node. telemetry/METRICS.md lists them.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/node_status.hpp>
#include <phoenix/replication/telemetry/metric_writer.hpp>

namespace phoenix::replication::detail {

/// Writes the metrics of the node as a whole. `status` comes from node::brief_status().
void write_node_metrics(telemetry::metric_writer& out, const node_status& status);

/// Writes the metrics that have the label `peer` or `address`.
void write_peer_metrics(telemetry::metric_writer& out, const node_status& status);

void write_loop_metrics(telemetry::metric_writer& out, const net::loop_statistics& counted);

} // namespace phoenix::replication::detail
