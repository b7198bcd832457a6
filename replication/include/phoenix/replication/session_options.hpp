// Options of sessions: timeouts, limits for peers that have not authenticated, and pauses between attempts to dial.
#pragma once

#include <phoenix/net/socket_options.hpp>
#include <phoenix/net/time.hpp>
#include <phoenix/replication/link_compression.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace phoenix::replication {

/// The component name in log records about sessions, and about attempts to open them.
inline constexpr std::string_view session_component = "replication.session";

/// The time after which a node first checks whether a name or an address has led it to the right peer. The network can
/// misdirect a connection, and DNS can be wrong. Later checks follow at intervals that double.
inline constexpr net::nanoseconds first_recheck = std::chrono::seconds(2);

struct session_options {
    net::nanoseconds handshake_deadline = std::chrono::seconds(5);

    /// Maximum number of accepted connections whose handshakes are in progress. Accepting one more closes the oldest.
    std::size_t unauthenticated_max = 128;

    net::nanoseconds ping_interval = std::chrono::seconds(1);

    /// A session ends if nothing arrives from the peer for this time. Must be more than `ping_interval`. On a long
    /// link, the session waits at least for the next ping and four round trips.
    net::nanoseconds silence_max = std::chrono::seconds(5);

    /// If this is not zero, it is the time within which a link recovers from a short outage, that is, one of less than
    /// three fifths of this time. TCP alone cannot guarantee that: it doubles the time between retransmissions, and so
    /// may stall for twice the length of an outage. Instead, a session ends after a silence of two fifths of this time.
    /// The peer is then redialled at short intervals, for as long as `recovery_time`. A node sets this option to
    /// presence_options::timeout once the cluster uses presence.
    net::nanoseconds recovery_time{0};

    /// Time limit for telling the peer why this node closes a session.
    net::nanoseconds close_timeout = std::chrono::seconds(1);

    /// Maximum backlog of control frames. A session with a larger backlog ends. Each new peer is sent this node's whole
    /// version vector, so allow for `ack_options::origins_max` entries of 24 bytes each.
    std::size_t control_bytes_max = 64UL * 1024 * 1024;

    /// Maximum backlog of bulk frames, in addition to the windows of the protocols (protocol::bulk_window). A session
    /// with a larger backlog ends. This stops a peer that keeps sending requests, but does not read the answers.
    std::size_t bulk_bytes_max = 64UL * 1024 * 1024;

    /// The time that bulk data should spend in queues where control frames cannot overtake it, such as those of sockets
    /// and routers; 1 ms to 10 s. Further bulk data waits in the session. Zero turns this limit off.
    net::nanoseconds bulk_delay = std::chrono::milliseconds(5);

    net::nanoseconds connect_deadline = std::chrono::seconds(5);

    /// Pauses between attempts to dial a peer. They double from `first_pause` to `longest_pause`. Each pause is
    /// shortened at random, by up to a half, so that nodes do not all dial at the same time.
    net::nanoseconds first_pause = std::chrono::milliseconds(50);
    net::nanoseconds longest_pause = std::chrono::seconds(2);

    /// Longest interval at which an address is dialled again if it led to this node itself, or to a node that is also
    /// reached in another way. Whenever a different node answers, the interval restarts at `first_recheck`, or at
    /// `first_pause` if the node that answered before is missing. A node with more than 16 links waits up to 5 times
    /// this interval longer if the peer has answered at no other address.
    net::nanoseconds recheck_interval = std::chrono::minutes(1);

    /// Longest interval at which a name is resolved again while the peers at all its addresses are linked. The interval
    /// starts at `first_recheck`. While a peer is missing, it is between `first_pause` and `longest_pause`.
    net::nanoseconds resolve_interval = std::chrono::seconds(10);

    /// How this node compresses the frames that it sends. Each peer chooses the method for its own frames, but with
    /// `none`, peers do not compress their frames to this node either.
    link_compression compression = link_compression::automatic;

    /// Size of the compression window: how far back in the stream the compressor can refer. Must be 4 KiB to 8 MiB.
    /// Each direction of a link has its own window. If the options of the two nodes differ, the smaller size is used.
    /// compressor.hpp states how much memory this needs.
    std::uint32_t compression_window_bytes = 64 * 1024;

    /// The close timeout is short, so that an unreachable peer hardly delays the end of the process.
    net::stream_options stream{.close_timeout = std::chrono::seconds(1)};

    /// Maximum number of clients (client.hpp) that a node serves at a time; may be 0. Further clients are refused.
    std::size_t clients_max = 4096;

    /// Memory for all clients together: half for unacknowledged frames, and half for recent deltas and erasures. Each
    /// client may have at least 16 KiB in flight.
    std::size_t client_bytes_max = 32UL * 1024 * 1024;

    /// Throws errc::invalid_options with the name of the invalid field.
    void validate() const;
};

} // namespace phoenix::replication
