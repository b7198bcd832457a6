#include <phoenix/replication/keyspace/placement_status.hpp>

#include <phoenix/replication/telemetry/metric_writer.hpp>

namespace phoenix::replication::placement {

void write_placement_metrics(telemetry::metric_writer& out, std::span<const space_status> spaces) {
    auto groups = out.gauge("phoenix_placement_groups", "Key groups, by the role of this node.");
    auto objects = out.gauge("phoenix_placement_objects", "Objects in the copies of this node.");
    auto awaited = out.gauge("phoenix_placement_awaited_members",
                             "Members that are unreachable, or that have a different member list.");
    auto writes = out.counter("phoenix_placement_writes_total", "Writes of this node's program, by outcome.");
    auto reads = out.counter("phoenix_placement_reads_total", "Reads of this node's program, by outcome.");
    auto forwarded = out.counter("phoenix_placement_forwarded_total", "Requests sent to other nodes.");
    auto copies = out.counter("phoenix_placement_copies_total", "Copies that were loaded or dropped.");
    auto moved = out.counter("phoenix_placement_moved_bytes_total", "Bytes received to fill new copies.");
    for (const space_status& now : spaces) {
        const telemetry::label space{"space", now.name};
        const auto add = [&](telemetry::family_writer& to, const char* label, const char* value,
                             std::uint64_t number) {
            to.add({{label, value}, space}, number);
        };
        add(groups, "role", "loading", now.loading);
        add(groups, "role", "holding", now.holding);
        add(groups, "role", "leaving", now.leaving);
        objects.add({space}, now.objects);
        awaited.add({space}, now.awaited.size());
        add(writes, "outcome", "applied", now.counters.writes_applied);
        add(writes, "outcome", "rejected", now.counters.writes_rejected);
        add(writes, "outcome", "unknown", now.counters.writes_unknown);
        add(reads, "outcome", "answered", now.counters.reads_answered);
        add(reads, "outcome", "failed", now.counters.reads_failed);
        forwarded.add({space}, now.counters.forwarded);
        add(copies, "event", "loaded", now.counters.loaded);
        add(copies, "event", "dropped", now.counters.dropped);
        moved.add({space}, now.counters.moved_bytes);
    }
}

} // namespace phoenix::replication::placement
