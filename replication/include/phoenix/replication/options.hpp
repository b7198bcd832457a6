// Limits of delta synchronization: sizes and times.
#pragma once

#include <phoenix/codec/limits.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/progress_options.hpp>

#include <cstddef>
#include <cstdint>

namespace phoenix::replication {

struct delta_options {
    /// Limits of the log of recent batches (batch_log.hpp). A peer that needs an evicted batch gets a state transfer.
    std::size_t buffer_bytes_max = 64UL * 1024 * 1024;
    std::size_t buffer_batches_max = 64UL * 1024;

    /// When it exceeds this size, the log evicts batches that all members have joined. Only a new or restarted node
    /// could still need them. A node with data on disk ignores this size: its peers probably have disks too, and a peer
    /// that crashes needs the batches that it had joined but not yet saved.
    std::size_t buffer_bytes_kept = 4UL * 1024 * 1024;

    /// Maximum number of unacknowledged batch bytes on one link. A larger batch is sent alone. A slow link
    /// gets a smaller window, which follows its rate and its round trip.
    std::size_t window_bytes = 4UL * 1024 * 1024;

    /// A state transfer pauses while this many of its bytes are in flight. Also the maximum size of an atomic transfer,
    /// which keeps the changes of node::batch() together, and takes one turn at each end.
    std::size_t transfer_window_bytes = 1024UL * 1024;

    /// Bytes of a large delta or a state transfer that are encoded per link in one tick, rounded up to whole frames. A
    /// delta counts as large if it exceeds this size and needs several frames (large_delta.hpp).
    std::size_t step_bytes = 256UL * 1024;

    /// Minimum time between two batches of this node while changes are frequent and the earlier batch is
    /// unacknowledged. Changes are frequent if at least four are made in this time. node::mark() does not wait. Zero
    /// gives the lowest latency, but costs more processor time above about 16,000 changes per second.
    net::nanoseconds batch_interval_min = std::chrono::microseconds(250);

    /// Maximum time that a batch stays open to collect changes. Reached when a peer has a backlog of earlier batches.
    net::nanoseconds batch_interval_max = std::chrono::milliseconds(5);

    /// Number of changes after which a batch is always closed. Larger batches would not fit into the inner CPU caches.
    std::size_t batch_changes_max = 1024;

    /// Number of changed objects at which a node closes a batch as soon as the writing task suspends, instead of at the
    /// end of the turn. The objects are then encoded while they are still in the CPU cache.
    std::size_t batch_objects_max = 256;

    /// Maximum total size of an atomic batch, which other nodes apply in one step (object_store::keep_together). The
    /// lowest `frames.object_bytes_max` in the cluster is a further limit. If the total exceeds either limit, the
    /// changes are applied batch by batch, so that a single step does not block a node for long.
    std::size_t atomic_batch_bytes_max = 16UL * 1024 * 1024;

    /// A node takes the batches of each origin from one peer. It chooses another one if that peer falls silent or stays
    /// behind for this long, plus a few round trips (source_selector.hpp). The delay is multiplied by the number of
    /// turns (ack_options::links_per_turn).
    net::nanoseconds switch_delay = std::chrono::milliseconds(100);
    /// Once batches have waited this long for a peer, the peer gets the changed objects instead, provided that these
    /// are at most half as large (backlog_watch.hpp). With `nanoseconds::max()`, it gets all batches that the log keeps.
    net::nanoseconds transfer_after = std::chrono::seconds(1);
    /// The lag of a linked peer at which node::throttle() makes writers wait; zero for no limit. Keep it above the
    /// longest round trip. Peers that are loading, or are catching up after an absence, do not count.
    net::nanoseconds lag_max{0};
    /// A link is closed if data is in flight and nothing is acknowledged for this long. A transfer is cancelled if it
    /// makes no progress for this long.
    net::nanoseconds stall_max = std::chrono::seconds(10);

    ack_options acks;

    /// Limits of frames and objects that this node accepts. This node's own batches stay within the lowest limits of
    /// all members, since batches are forwarded unchanged. Limits can therefore be raised one node at a time. Lower
    /// them only if no object or key exceeds the new limits.
    codec::limits frames;

    /// Maximum size of frames that carry changes or objects. A lower `frames.frame_bytes_max` takes precedence. A frame
    /// must be transmitted within `stall_max`, so with the defaults a link needs at least 13 KB/s.
    std::uint32_t filled_frame_bytes = 128 * 1024;

    /// Returns `bounds` with `frame_bytes_max` lowered to at most `filled_frame_bytes`.
    [[nodiscard]] codec::limits filled(const codec::limits& bounds) const noexcept;

    /// Returns the size of the batches and transfer frames that can be in flight on one link (protocol::bulk_window).
    [[nodiscard]] std::uint64_t bulk_window() const noexcept;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
