// Replaces the backlog of one peer by a state transfer, if that is smaller.
//
//   backlog_watch backlog(context, peer, sender, transfer);
//   const net::monotonic_time due = backlog.serve(now);     // after sender.serve()
//
// Batches carry every value that a key has had, and a transfer carries only the last one. Once batches have waited for
// delta_options::transfer_after, this class adds up the sizes of the objects that the peer lacks, in steps. If they
// take at most half of the batches' bytes, the sender skips the batches. So the staleness of a slow peer depends on the
// size of the changed objects, and not on the rate of writes.
//
// If the peer lacks a block, the objects must also fit into a transfer that is read at once (outgoing_transfer.hpp).
//
// A measurement ends as soon as the objects are too large, and is repeated only when the backlog has doubled. Its cost
// is therefore in proportion to the backlog. Not thread-safe.
#pragma once

#include "shard/delta/batch_sender.hpp"
#include "shard/delta/delta_context.hpp"
#include "shard/transfer/outgoing_transfer.hpp"

#include <cstdint>
#include <optional>

namespace phoenix::replication {

class backlog_watch {
public:
    /// All arguments must outlive the watch.
    backlog_watch(delta_context& context, const peer_link& to, batch_sender& sender,
                  const outgoing_transfer& transfer) noexcept
        : context_(context), to_(to), sender_(sender), transfer_(transfer) {}

    /// Returns the latest time for the next call.
    net::monotonic_time serve(net::monotonic_time now);

private:
    struct measurement {
        /// The peer lacks the objects that have changed after this number.
        std::uint64_t since;
        std::uint64_t bytes_max;
        std::size_t index = 0;
        std::uint64_t bytes = 0;
        /// Set while the object at `index` is measured in slices.
        std::optional<crdt::slice_cursor> slices = {};
    };

    /// False if a transfer could lose something that the batches carry, or would have to include all objects.
    [[nodiscard]] bool can_transfer() const;
    /// The size of all logged batches that the peer lacks. A transfer also replaces those that other nodes would send.
    [[nodiscard]] std::uint64_t missing_bytes() const;
    void measure_some(net::monotonic_time now);

    delta_context& context_;
    const peer_link& to_;
    batch_sender& sender_;
    const outgoing_transfer& transfer_;
    std::optional<measurement> measured_;
    /// Until `retry_due_`, only a backlog above this size is measured.
    std::uint64_t threshold_ = 0;
    net::monotonic_time retry_due_{};
    /// The time at which skipped batches are sent after all, unless the peer is taking a transfer.
    net::monotonic_time resume_due_ = net::no_deadline;
};

} // namespace phoenix::replication
