#include <resp/server/program_metrics.hpp>

#include <resp/commands/heap.hpp>

#include <chrono>

#include <sys/resource.h>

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
    out.gauge("phoenix_memory_used_bytes", "Allocated memory, to which --memory-max applies.")
        .add(run.peers().used_memory());
}

/// Writes metrics with the names that the client libraries of Prometheus use.
void write_process_metrics(metric_writer& out, std::chrono::system_clock::time_point started) {
    const auto duration_of = [](const timeval& time) {
        return std::chrono::seconds(time.tv_sec) + std::chrono::microseconds(time.tv_usec);
    };
    rusage used{};
    ::getrusage(RUSAGE_SELF, &used);
    out.counter("process_cpu_seconds_total", "CPU time of the process, in user and system mode.")
        .add(duration_of(used.ru_utime) + duration_of(used.ru_stime));
    out.gauge("process_resident_memory_bytes", "Physical memory of the process.").add(measure_resident().all);
    out.gauge("process_start_time_seconds", "The start of the process, since 1970.")
        .add(started.time_since_epoch());
}

} // namespace

replication::telemetry::registration add_program_metrics(replication::telemetry::registry& metrics,
                                                         executor& run) {
    const auto started = std::chrono::floor<std::chrono::system_clock::duration>(
        std::chrono::system_clock::now() - run.peers().uptime());
    return metrics.add_collector([&run, started](metric_writer& out) {
        write_server_metrics(out, run);
        write_process_metrics(out, started);
    });
}

} // namespace resp
