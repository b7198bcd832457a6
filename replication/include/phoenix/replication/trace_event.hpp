// The steps of a traced write, as the trace hook of a node sees them.
//
//   const subscription tracing = self.on_trace([](const trace_event& event) {
//       std::cout << event.context.traceparent() << ' ' << to_string(event.step) << ' ' << event.peer << '\n';
//   });
//
// The events of one write on one node form a span. A span begins with `changed`, `joined` or `forwarded`, and has
// exactly one `ended`. Before that, it has one `acknowledged` or `abandoned` for each peer whose ack it waited for. See
// docs/guides/tracing.md.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/trace_context.hpp>

#include <cstdint>
#include <string_view>

namespace phoenix::replication {

enum class trace_step : std::uint8_t {
    changed,      ///< the write was made on this node
    batched,      ///< the write was put into `batch`, or into this batch and the ones just before it
    joined,       ///< this node has joined the write, which came from `peer`
    sent,         ///< the batch was queued on the link to `peer`
    acknowledged, ///< `peer` has the batch; if another node delivered the batch, there is no `sent`
    abandoned,    ///< the span no longer waits for `peer`, for the reason in `outcome`
    ended,        ///< the last event of the span
    forwarded,    ///< this node has asked `peer`, a replica of a keyspace or a field, to make the write
};

/// The outcome of a trace, not of its write: replication continues in any case, unless the write is too large.
enum class trace_outcome : std::uint8_t {
    ok,        ///< all peers that were linked have acknowledged the write, or a forwarded write was made
    no_peer,   ///< no peer was linked when the batch was made
    link_lost, ///< a link went down before the acknowledgement arrived
    transfer,  ///< a peer gets a state transfer instead of the batch
    too_large, ///< a change is larger than a member accepts, and is held back
    limit,     ///< trace_options::writes_max writes are being traced already
    timeout,   ///< trace_options::timeout has passed
    stopped,   ///< the node has stopped
    refused,   ///< the replica has not made a forwarded write
    unknown,   ///< the replica may have made a forwarded write, but has not confirmed it
};

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(trace_step step) noexcept;
[[nodiscard]] std::string_view to_string(trace_outcome outcome) noexcept;

struct trace_event {
    /// The context that was passed to node::traced(), unchanged on all nodes. Valid only during the call of the hook.
    const trace_context& context;
    /// Identifies the span; unique within one instance of `node`. Several writes may have the same context.
    std::uint64_t span = 0;
    trace_step step = trace_step::changed;
    /// This machine's wall time. Within a span it advances with the steady clock, so it never runs backwards.
    net::wall_time time{};
    /// The process that made the write, and the number of its batch; both are zero before `batched`.
    crdt::replica_id origin{};
    std::uint64_t batch = 0;
    /// The id of the other node for `joined`, `forwarded`, `sent`, `acknowledged` and `abandoned`; otherwise 0.
    node_id peer = 0;
    /// Set for `abandoned` and `ended`. A span that has abandoned several peers ends with the first reason.
    trace_outcome outcome = trace_outcome::ok;
};

} // namespace phoenix::replication
