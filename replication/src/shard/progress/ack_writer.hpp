// Writes the rows of an ack into one or more frames.
//
//   ack_writer writer(head, limits, out, link);
//   writer.add(std::move(row));
//   writer.finish(has_more);
//
// Add the sender's own row first. That row tells the receiver which batches the sender has. The receiver must join
// these batches before it can use the `joined_us` of any row.
#pragma once

#include <phoenix/codec/detail/delta_messages.hpp>
#include <phoenix/codec/limits.hpp>
#include <phoenix/replication/protocol.hpp>

#include <cstddef>

namespace phoenix::replication {

/// Returns how many vector entries are guaranteed to fit into one frame.
[[nodiscard]] std::size_t entries_per_frame(const codec::limits& limits) noexcept;

class ack_writer {
public:
    /// `head` has no rows. Its probe and answer (probe_log.hpp) are sent in the last frame.
    ack_writer(codec::ack head, const codec::limits& limits, protocol_output& out, link_id to);

    void add(codec::peer_ack row);

    /// Sends the last frame. `tells_more` is true if the sender knows of nodes that it has not reported yet.
    void finish(bool tells_more);

private:
    void send();

    const codec::limits& limits_;
    protocol_output& out_;
    link_id to_;
    codec::ack message_;
    std::uint64_t asks_;
    std::uint64_t answers_;
    std::size_t room_;
    std::size_t used_ = 0;
};

} // namespace phoenix::replication
