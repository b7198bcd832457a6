// The metrics of a node. docs/reference/metrics.md lists them.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/status.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "shard/consistency/quorum.hpp"

namespace phoenix::replication::detail {

/// Writes the metrics of the node as a whole. `status` comes from node::status(status_scope::brief).
void write_node_metrics(telemetry::metric_writer& out, const node_status& status);

/// Writes the metrics that have the label `peer` or `address`.
void write_peer_metrics(telemetry::metric_writer& out, const node_status& status);

/// Writes the metrics of consistency levels and tokens.
void write_consistency_metrics(telemetry::metric_writer& out, const wait_totals& writes,
                               const wait_totals& reads, const wait_totals& tokens,
                               std::uint64_t tokens_issued);

void write_loop_metrics(telemetry::metric_writer& out, const net::loop_statistics& counted);

} // namespace phoenix::replication::detail
