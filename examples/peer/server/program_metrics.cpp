#include <peer/server/program_metrics.hpp>

#include <peer/commands/heap.hpp>

#include <chrono>

#include <sys/resource.h>

namespace resp {

namespace {

using replication::telemetry::metric_writer;

void write_server_metrics(metric_writer& out, executor& run) {
    out.counter("phoenix_resp_commands_total", "Commands that were executed.").add(run.stats().calls());
    auto errors = out.counter("phoenix_resp_errors_total", "Error replies, also inside blocks and scripts.");
    for (std::size_t index = 0; index < error_codes.size(); ++index) {
        errors.add({{"code", std::string(error_codes[index])}}, run.stats().errors()[index]);
    }
    auto refusals =
        out.counter("phoenix_resp_refused_commands_total", "Error replies except LOADING and NOSCRIPT.");
    for (const auto& [kind, count] : run.stats().refusals()) {
        refusals.add({{"command", kind.first}, {"reason", kind.second}}, count);
    }
    auto scripts = out.counter("phoenix_resp_refused_scripts_total",
                               "Commands of scripts that were refused because their keys need a flag.");
    for (const auto& [prefix, refused] : run.stats().refused_scripts()) {
        scripts.add({{"prefix", prefix}}, refused.count);
    }
    out.counter("phoenix_resp_slow_commands_total", "Commands that were added to SLOWLOG.")
        .add(run.slow_requests().total());
    out.counter("phoenix_resp_connections_total", "Connections of clients that were served.")
        .add(run.connections());
    out.gauge("phoenix_resp_clients", "Connected clients.").add(run.clients().size());
    auto denials =
        out.counter("phoenix_resp_acl_denials_total", "Logins and requests that access control has refused.");
    for (std::size_t why = 0; why < acl_reason_names.size(); ++why) {
        denials.add({{"reason", std::string(acl_reason_names[why])}},
                    run.access().denials(static_cast<acl_denial::reason>(why)));
    }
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
