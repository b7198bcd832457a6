// Options of streams, listeners and UDP sockets. The defaults suit low-latency services.
//
//   net::stream_options options;
//   options.keepalive = net::keepalive_options{.idle = 20s, .interval = 5s, .count = 3};
//   options.user_timeout = 10s;
//   options.write_limit_bytes = 1 << 20;
//   auto peer = co_await net::connect(endpoint, options); // throws errc::invalid_options if a field is invalid
//
// Unix sockets ignore `nodelay`, `keepalive` and `user_timeout`.
#pragma once

#include <phoenix/net/endpoint.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace phoenix::net {

/// Sets options that Phoenix does not know, such as SO_BINDTODEVICE or TCP_CONGESTION, on a new socket. It is called
/// after the other options were set, and before bind() and connect(). If it throws, the socket is closed, and the
/// caller gets the exception. Simulated sockets have no descriptor, so a simulation does not call it.
using socket_hook = std::function<void(int descriptor)>;

/// Probes that the kernel sends on an idle connection (tcp(7): TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT). An
/// unreachable peer is detected after `idle + interval * count`: the kernel then resets the connection.
struct keepalive_options {
    std::chrono::seconds idle{60};     ///< idle time before the first probe; 1 to 32767 s
    std::chrono::seconds interval{10}; ///< time between probes; 1 to 32767 s
    int count = 6;                     ///< 1 to 127

    friend bool operator==(const keepalive_options&, const keepalive_options&) = default;
};

struct stream_options {
    /// Disables Nagle's algorithm (TCP_NODELAY). Streams combine small writes themselves.
    bool nodelay = true;
    std::optional<keepalive_options> keepalive = std::nullopt;
    /// The kernel closes the connection if data stays unacknowledged for this long, or stays unsent because the peer
    /// does not read (TCP_USER_TIMEOUT); at most 24 days. With 0, the kernel gives up after about 15 minutes without
    /// acknowledgements, and waits forever for a peer that acknowledges but does not read.
    std::chrono::milliseconds user_timeout{0};
    /// Sizes of the kernel's buffers (SO_RCVBUF, SO_SNDBUF); 4 KiB to 1 GiB, or 0 for automatic sizes. The kernel
    /// doubles them, and silently limits them to the sysctls net.core.rmem_max and wmem_max.
    std::size_t receive_buffer_bytes = 0;
    std::size_t send_buffer_bytes = 0;
    /// Limit on the queued output; 1 byte to 1 GiB. Writers wait when the limit is reached.
    std::size_t write_limit_bytes = std::size_t{512} * 1024;
    /// How long a closed stream keeps delivering its output (see stream::~stream); 0 to 1 h. The time starts again with
    /// each 64 KiB that the peer takes, unless the loop has no tasks left.
    std::chrono::milliseconds close_timeout{5000};
    /// The local address of an outgoing connection, of the peer's family. With port 0, the kernel chooses a port.
    std::optional<endpoint> source = std::nullopt;
    /// Only for outgoing connections.
    socket_hook prepare = {};

    /// Throws errc::invalid_options with the field, its value and the accepted values.
    void validate() const;
};

struct listener_options {
    /// Maximum number of connections that wait to be accepted; 1 to 65535, limited by the sysctl net.core.somaxconn.
    int backlog = 1024;
    /// Allows binding while connections of an earlier process are in TIME_WAIT (SO_REUSEADDR). TCP only.
    bool reuse_address = true;
    /// Lets listeners, such as one per loop, share a TCP port (SO_REUSEPORT). The kernel distributes connections.
    bool reuse_port = false;
    /// Makes a listener at [::] refuse IPv4 connections (IPV6_V6ONLY), so that another one can listen at 0.0.0.0 on the
    /// same port. If false, the listener also accepts IPv4 connections, from addresses like [::ffff:10.0.0.1].
    bool v6_only = false;
    /// Replaces a stale Unix socket, such as that of a crashed process. Anything else at the path causes EADDRINUSE.
    bool unlink_existing = false;
    stream_options accepted = {};
    /// The permissions of a Unix socket's file, regardless of the umask; 0 to 0777. They apply before any client can
    /// connect. A client needs write permission. Other addresses have no permissions, so listening there fails.
    std::optional<std::uint32_t> permissions = std::nullopt;
    /// Accepted TCP connections inherit most of the options that this sets.
    socket_hook prepare = {};

    /// Throws like stream_options::validate.
    void validate() const;
};

struct udp_options {
    /// Received datagrams are truncated to this size; 1 to 65,527, which truncates none. The socket reserves 32 buffers
    /// of this size. They take physical memory only as far as datagrams fill them.
    std::size_t datagram_bytes_max = 65'527;
    /// As in stream_options. The kernel drops datagrams that do not fit into the receive buffer.
    std::size_t receive_buffer_bytes = 0;
    std::size_t send_buffer_bytes = 0;
    /// Lets sockets share a port for multicasts and broadcasts, which each of them gets (SO_REUSEADDR). Any other
    /// datagram reaches only one of them, which may belong to another user.
    bool reuse_address = false;
    /// Lets sockets of the same user, such as one per loop, share a port (SO_REUSEPORT). The kernel distributes the
    /// datagrams by their sender. Such a socket cannot join a group.
    bool reuse_port = false;
    /// As in listener_options.
    bool v6_only = false;
    /// Allows sending to broadcast addresses (SO_BROADCAST).
    bool broadcast = false;
    /// The name of the interface on which groups are joined and multicasts are sent, such as "eth0". If it is empty,
    /// the kernel takes the interface of the route to the group, usually that of the default route. A socket that is
    /// bound to a link-local IPv6 group needs this option, or an address like [ff02::1234%eth0]:7000.
    std::string multicast_interface = {};
    /// The hop limit (TTL) of multicasts; 1 to 255. With 1, they stay in the local network.
    int multicast_hops = 1;
    /// If this enables IP_RECVERR or transmit timestamps, the program must read the error queue (MSG_ERRQUEUE), whose
    /// entries take room in the receive buffer. UDP_GRO is switched off again, since it would join datagrams.
    socket_hook prepare = {};

    /// Throws like stream_options::validate.
    void validate() const;
};

} // namespace phoenix::net
