#include <resp/server/program_metrics.hpp>

namespace resp {

namespace {

using replication::telemetry::metric_writer;

void write_server_metrics(metric_writer& out, executor& run) {
    out.counter("phoenix_resp_commands_total", "Commands that were executed.").add(run.executed_commands());
    out.counter("phoenix_resp_connections_total", "Connections of clients that were served.")
        .add(run.connections());
    out.gauge("phoenix_resp_clients", "Connected clients.").add(run.clients().size());
    out.counter("phoenix_resp_failed_logins_total", "Logins with a wrong password.")
        .add(run.access().failed_logins());
    keyspace& all = run.keys();
    auto keys = out.gauge("phoenix_resp_keys", "Keys in memory; clients see only the live ones.");
    keys.add({{"state", "live"}}, all.size());
    keys.add({{"state", "expired"}}, all.expired());
    keys.add({{"state", "deleted"}}, all.deleted());
    out.gauge("phoenix_resp_expiring_keys", "Live keys that have a deadline.").add(all.expiring());
}

} // namespace

replication::telemetry::registration add_program_metrics(replication::telemetry::registry& metrics,
                                                         executor& run) {
    return metrics.add_collector([&run](metric_writer& out) { write_server_metrics(out, run); });
}

} // namespace resp
