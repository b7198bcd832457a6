#include <phoenix/replication/causal/causal_status.hpp>

#include <phoenix/replication/telemetry/metric_writer.hpp>

namespace phoenix::replication::causal {

void write_causal_metrics(telemetry::metric_writer& out, const causal_status& now) {
    const auto add = [](telemetry::family_writer& to, const char* label, const char* value, auto number) {
        to.add({{label, value}}, number);
    };
    const causal_counters& counted = now.counters;
    auto operations =
        out.counter("phoenix_causal_operations_total", "Operations, by the event that was counted.");
    add(operations, "event", "published", counted.published);
    add(operations, "event", "delivered", counted.delivered);
    add(operations, "event", "duplicate", counted.duplicate);
    add(operations, "event", "overflowed", counted.overflowed);
    add(operations, "event", "dropped", counted.dropped);
    add(operations, "event", "evicted", counted.evicted);
    add(operations, "event", "late", counted.late);
    auto states = out.counter("phoenix_causal_states_total", "State transfers of causal delivery.");
    add(states, "event", "sent", counted.states_sent);
    add(states, "event", "merged", counted.states_merged);
    add(states, "event", "failed", counted.states_failed);
    out.counter("phoenix_causal_fetches_total", "Requests for missing operations.").add(counted.fetches);
    out.counter("phoenix_causal_handler_failures_total", "Exceptions of the program's handler.")
        .add(counted.handler_failures);

    auto buffered = out.gauge("phoenix_causal_buffered_operations", "Operations in a buffer.");
    add(buffered, "buffer", "queue", now.queue.operations);
    add(buffered, "buffer", "pending", now.pending.operations);
    add(buffered, "buffer", "log", now.log.operations);
    auto bytes = out.gauge("phoenix_causal_buffered_bytes", "Size of the operations in a buffer.");
    add(bytes, "buffer", "queue", now.queue.bytes);
    add(bytes, "buffer", "pending", now.pending.bytes);
    add(bytes, "buffer", "log", now.log.bytes);
    out.gauge("phoenix_causal_loading", "1 until this node has the operations of its peers.")
        .add(now.is_loading);
    out.gauge("phoenix_causal_stability_blocker_id", "A member that stability waits for, or 0.")
        .add(now.stability_blocker);
}

} // namespace phoenix::replication::causal
