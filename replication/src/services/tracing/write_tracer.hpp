// The protocol that follows traced writes through one shard, and passes their contexts on to its peers.
//
//   write_tracer tracer(progress, hub, frame_limits);
//   tracer.add_write(context, began);                // after a local write
//   tracer.tick(now, output);                       // before each tick of delta synchronization
//   hub.deliver(hook);                              // after that tick
//
// A context travels in a `batch_trace` frame just before its batch. So a relay knows the context by the time it
// forwards the batch, and no context is sent on a link that does not carry its batch. Acknowledgements need no frames
// of their own: the tracer reads them from the acks of peers.
//
// The tracer listens to batches only while it stores at least one write. Not thread-safe.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/crdt/replica.hpp>
#include <phoenix/replication/protocol.hpp>
#include <phoenix/replication/telemetry.hpp>

#include "telemetry/batch_progress.hpp"
#include "telemetry/trace_hub.hpp"

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <vector>

namespace phoenix::replication {

class write_tracer final : public protocol, private batch_listener {
public:
    /// `progress` and `hub` must outlive the tracer. `frames` are the limits for decoding.
    write_tracer(batch_progress& progress, trace_hub& hub, const codec::limits& frames);

    ~write_tracer() override;

    /// Begins the span of a local write. `began` is the write's start time.
    void add_write(const trace_context& context, net::monotonic_time began);

    /// Ends all spans, and ignores all later writes.
    void stop();

    // --- protocol

    [[nodiscard]] std::string_view name() const noexcept override { return "tracing"; }

    [[nodiscard]] std::span<const codec::frame_kind> kinds() const noexcept override;
    void link_up(net::monotonic_time now, link_id link, const link_peer& peer) override;
    void link_down(net::monotonic_time now, link_id link) noexcept override;
    void receive(net::monotonic_time now, link_id link, const codec::received_frame& frame) override;

    void tick(net::monotonic_time now, protocol_output& out) override {
        if (is_active_) [[unlikely]] {
            advance(now, out);
        }
    }

    [[nodiscard]] net::monotonic_time next_tick() const noexcept override { return next_tick_; }

private:
    /// Sorts the writes of each origin by batch. Batches are joined and acknowledged in the same order.
    struct write_key {
        crdt::replica_id origin{};
        std::uint64_t batch = 0;
        std::uint64_t span = 0;

        friend auto operator<=>(const write_key&, const write_key&) = default;
    };

    struct traced_write {
        /// Shared with queued events, which may outlive the write.
        std::shared_ptr<const trace_context> context;
        net::monotonic_time began{};
        net::wall_time wall_began{};
        /// Number of links that have this write in link_state::awaited.
        std::size_t awaited = 0;
        trace_outcome outcome = trace_outcome::ok;
    };

    using write_map = std::map<write_key, traced_write>;

    struct unbatched_write {
        write_key key;
        traced_write write;
    };

    struct link_state {
        crdt::replica_id peer;
        bool accepts_contexts = false;
        /// The state of a lost link is kept until the next tick, which handles the link's remaining writes.
        bool is_down = false;
        /// Writes whose contexts came on this link, and whose batches are not joined yet. They have no events so far.
        write_map announced = {};
        /// The writes of `open_` that the peer has yet to acknowledge; true for those that were sent on this link.
        std::map<write_key, bool> awaited = {};
    };

    // --- batch_listener
    void batch_closed(const crdt::replica_id& self, std::uint64_t last) override;
    void sending_batch(link_id link, const crdt::replica_id& origin, std::uint64_t first, std::uint64_t last,
                       protocol_output& out) override;

    void advance(net::monotonic_time now, protocol_output& out);
    /// Begins the spans of the announced writes whose batches are joined now.
    void join_announced(net::monotonic_time now, link_state& from);
    /// Makes a span wait for all linked peers except `source` and the origin. Without such peers, the span ends.
    void await_peers(const write_key& key, traced_write write, std::uint64_t source,
                     trace_outcome without_peers);
    void settle_awaited(net::monotonic_time now, link_id id, link_state& link);
    /// Reports that a span no longer waits for a peer, and ends the span if that peer was the last one.
    void stop_awaiting(const write_key& key, node_id peer, trace_outcome outcome);
    /// Drops the ended writes that no member needs any more, and sets the time of the next tick.
    void expire(net::monotonic_time now);
    /// Returns true if another write can be held. Drops an ended write of any shard if that is necessary.
    [[nodiscard]] bool make_room() noexcept;
    [[nodiscard]] std::size_t held() const noexcept;
    [[nodiscard]] net::monotonic_time deadline_of(const traced_write& write) const noexcept;
    void report(const write_key& key, const traced_write& write, trace_step step, node_id peer = 0,
                trace_outcome outcome = trace_outcome::ok);
    void set_active(bool is_active) noexcept;
    void check() const noexcept;

    batch_progress& progress_;
    trace_hub& hub_;
    const codec::limits frames_;
    /// Each write is in one of these three places, or in link_state::announced. Together, they hold at most
    /// trace_options::writes_max writes.
    std::vector<unbatched_write> unbatched_;
    write_map open_;
    /// Writes whose spans have ended. Their contexts are kept for members that still lack their batches.
    write_map ended_;
    std::map<link_id, link_state> links_;
    /// Number of contexts from peers that were dropped at the limit since the last tick.
    std::uint64_t refused_ = 0;
    net::monotonic_time next_tick_ = net::no_deadline;
    /// False if no write is held and tick() has nothing to do.
    bool is_active_ = false;
    bool is_stopped_ = false;
};

} // namespace phoenix::replication
