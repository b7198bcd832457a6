// The state of tracing that all shards of a node share: the limit, the numbers of spans, and the queue of events.
//
// Events are queued, because they arise in the middle of a tick, where a hook must not change objects. Not thread-safe.
#pragma once

#include <phoenix/replication/options.hpp>
#include <phoenix/replication/telemetry.hpp>

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

namespace phoenix::replication {

class write_tracer;

struct trace_hub {
    struct queued_event {
        shared_trace owner;
        trace_event event;
    };

    /// Passes the queued events to `hook`, which must not throw. Events caused by the hook stay queued until the next
    /// call.
    void deliver(const std::function<void(const trace_event&)>& hook) {
        for (const queued_event& each : std::exchange(events, {})) {
            hook(each.event);
        }
    }

    trace_options options = {};
    /// Together, they hold at most trace_options::writes_max writes.
    std::vector<write_tracer*> tracers = {};
    std::vector<queued_event> events = {};
    std::uint64_t last_span = 0;
    /// Set while node::traced() calls its function.
    shared_trace current = {};
};

} // namespace phoenix::replication
