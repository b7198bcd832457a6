// Watches how far one peer is behind the writes of this process: logs a growing lag, and decides when writers must wait.
//
//   lag_watch lag(context, peer, sender, now);
//   const net::monotonic_time due = lag.serve(now);         // after sender.serve()
//   if (lag.is_above_limit()) { ... }
//
// Not thread-safe.
#pragma once

#include "shard/delta/batch_sender.hpp"
#include "shard/delta/delta_context.hpp"

#include <cstdint>
#include <optional>

namespace phoenix::replication {

class lag_watch {
public:
    /// The first three arguments must outlive the watch.
    lag_watch(delta_context& context, const peer_link& to, const batch_sender& sender,
              net::monotonic_time now)
        : context_(context), to_(to), sender_(sender), awaited_(context.joined.vector.entries()),
          since_(now) {}

    /// Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

    /// True if an unacknowledged batch is older than delta_options::lag_max, or if the link needs longer than that for
    /// all such batches. The age alone would stop a fast writer too late.
    [[nodiscard]] bool is_above_limit() const noexcept { return is_above_limit_; }

private:
    void log_growth(net::nanoseconds lag, std::uint64_t batches);

    delta_context& context_;
    const peer_link& to_;
    const batch_sender& sender_;
    /// The limit applies once the peer has these batches: those from before the link, or before the peer stalled.
    std::optional<batch_vector> awaited_;
    /// The last time at which the peer acknowledged a batch.
    net::monotonic_time progress_{};
    /// The peer's last batch, and the time at which the next one was made. The time before the link came up is left out.
    std::uint64_t acknowledged_ = 0;
    net::monotonic_time since_;
    /// The lag and the number of missing batches when the lag had last doubled.
    net::nanoseconds noted_lag_{0};
    std::uint64_t noted_batches_ = 0;
    bool has_warned_ = false;
    bool is_above_limit_ = false;
};

} // namespace phoenix::replication
