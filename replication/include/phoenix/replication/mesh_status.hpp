// The status and the counters of the connections of a node.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/time.hpp>

#include <cstdint>
#include <string>

namespace phoenix::replication {

/// The state of an address that a node dials.
struct target_status {
    /// The name or address that was given to mesh::dial(). A name can stand for several addresses. For a
    /// service name, this is the target of one of its SRV records, with the port.
    std::string name;
    /// Empty if no address of the name is known.
    std::string address;
    /// The node that last answered at this address; 0 if none has answered, or if the dialling node itself did.
    node_id node = 0;
    /// True if the address leads to the dialling node itself.
    bool is_self = false;
    /// True if the process that answered the last attempt has a session with this node, whichever side dialled.
    bool is_linked = false;
    /// True if there is no link to this address, but its node is presumably reached over the other IP version. Two
    /// conditions must hold: the name has at least as many addresses of the other version as of this one, and each
    /// address of the other version is linked or leads to the dialling node.
    bool is_spare = false;
    /// True if `is_self` is set, and the address belongs to this node's machine. Otherwise, the connection came back
    /// through the network: by address translation, or because it was misdirected.
    bool is_local = false;
    /// Reason why there is no link; empty if there is one, and before the first failure.
    std::string failure;

    [[nodiscard]] std::string text() const {
        return address.empty() || address == name ? name : name + " (" + address + ")";
    }

    /// True if a peer is expected at this address but not linked.
    [[nodiscard]] bool is_missing() const noexcept { return !is_linked && !is_self && !is_spare; }
};

/// A connection from another node that did not become a session, because one side refused the other.
struct refusal_status {
    /// The id that the node claimed; 0 if TLS failed before that.
    node_id node = 0;
    std::string address;
    std::string reason;
    net::wall_time at{};
};

/// Counters of all sessions with one node since this process started. They never decrease, even if that node restarts.
struct link_totals {
    std::uint64_t sessions = 0;
    std::uint64_t received_bytes = 0;
    std::uint64_t sent_bytes = 0;
    /// For the frames that this node has compressed: their size before and after, and the time spent compressing.
    std::uint64_t raw_bytes = 0;
    std::uint64_t compressed_bytes = 0;
    net::nanoseconds compression_time{0};
};

/// Counters of connections and sessions since the start of the node.
struct mesh_counters {
    std::uint64_t accepted = 0;
    std::uint64_t dialled = 0;
    std::uint64_t sessions = 0;
    /// Connections that did not become sessions, except for harmless ones, such as a second connection to a peer.
    std::uint64_t refused = 0;
    /// Connections that were closed during their handshake, to make room for others.
    std::uint64_t evicted = 0;
    /// Total traffic of the sessions that have ended, in bytes. If a new session with the same peer continues the
    /// counters of an ended one, the bytes of the ended session are subtracted from these totals.
    std::uint64_t ended_received_bytes = 0;
    std::uint64_t ended_sent_bytes = 0;
};

} // namespace phoenix::replication
