// A UDP datagram, as udp_socket receives and sends it.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <cstddef>
#include <span>

namespace phoenix::net {

struct datagram {
    /// The payload, which may be empty. It belongs to the socket that has received it, or to the caller of send().
    std::span<const std::byte> data;
    /// The sender of a received datagram, or the receiver of one to send. An IPv4 peer has an IPv4 address, also on a
    /// socket at [::]. A connected socket sends a datagram without one to its own peer.
    endpoint peer = {};
    /// The address to answer from; its port does not matter. Only a socket at 0.0.0.0 or [::] sets it. Pass it on with
    /// the answer: a machine may have several addresses, and clients drop answers from any but the one they asked.
    endpoint local = {};
    /// The address, group or broadcast address that a received datagram was sent to, with the socket's port. A group
    /// equals the argument of udp_socket::join(). send() ignores this field.
    endpoint destination = {};
    /// Number of bytes that were cut off, because the datagram was longer than udp_options::datagram_bytes_max.
    std::size_t truncated_bytes = 0;
};

} // namespace phoenix::net
