// How far a peer is behind this node, and why.
#pragma once

#include <phoenix/net/time.hpp>

#include <cstdint>
#include <string_view>

namespace phoenix::replication {

/// The reason why a node is sending no batches to a peer at this moment. If several apply, the last in this list wins.
enum class lag_reason : std::uint8_t {
    idle,         ///< the peer has acknowledged everything
    awaiting_ack, ///< everything was sent, but not yet acknowledged
    other_source, ///< the peer gets the batches from another node, and has not reported them yet
    pacing,       ///< local changes are being collected into a batch (delta_options::batch_interval_min)
    receiving_transfer, ///< nothing holds this node up, but it is receiving a state transfer from the peer
    change_too_large,   ///< a local change is held back, because it is larger than a member accepts
    window_full,        ///< the peer acknowledges too slowly (delta_options::window_bytes)
    socket_full,        ///< the network is too slow, or the peer does not read
    needs_transfer, ///< the peer lacks batches that cannot be sent, and has not requested a transfer from this node
    sending_transfer, ///< the peer is receiving a state transfer from this node
    awaiting_report,  ///< the link is new, and the peer has not said yet which batches it has
    peer_silent, ///< nothing has arrived for two ping intervals: the peer hangs, or the network drops packets

    // --- There is no link.

    never_linked,       ///< the peer is known only from other nodes, or from the disk
    connection_lost,    ///< the connection failed, or was closed without a reason
    peer_left,          ///< the peer was stopped
    timed_out,          ///< one side closed the link, because the other was silent or too slow
    protocol_violation, ///< one side closed the link, because the other sent an invalid frame
    refused,            ///< a handshake failed; node_status::refusals has the reason
    cut,                ///< one side called node::cut()
};

/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(lag_reason reason) noexcept;

/// The backlog of a peer: all batches at this node that the peer has not acknowledged, whether or not they were sent.
/// If there is no link to the peer, only the batches that this process has made are counted.
struct lag_status {
    lag_reason reason = lag_reason::idle;
    std::uint64_t batches = 0;
    /// The size of the backlog, and the time since its oldest batch was made or arrived here. The size leaves out
    /// batches that were evicted from the log. If there are any, the age may be too low: by a second or so at first,
    /// and by more in an outage of hours.
    std::uint64_t bytes = 0;
    net::nanoseconds age{0};
    /// The deltas in these batches: one for each object that a batch changes. Writes to the same object in quick
    /// succession share a delta. A lower bound if some of the batches are not in the log.
    std::uint64_t changes = 0;
};

} // namespace phoenix::replication
