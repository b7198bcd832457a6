// The operations that udp_socket submits to drivers.
#pragma once

#include <phoenix/net/datagram.hpp>
#include <phoenix/net/driver.hpp>

#include <array>
#include <cstddef>
#include <span>
#include <vector>

namespace phoenix::net {

/// The most datagrams that one operation receives or sends.
inline constexpr std::size_t datagram_batch = 32;

/// Waits for datagrams, and receives as many as there are, up to `datagram_batch`. `result` is their number. May end
/// with -EAGAIN if a datagram was damaged or another process has taken it, and with 0 if all datagrams were dropped.
class recv_from_op : public op {
public:
    explicit recv_from_op(function completed) noexcept : op(op_kind::recv_from, completed) {}

    /// The payload of `received[i]` goes to `buffers[i]`.
    std::array<std::span<std::byte>, datagram_batch> buffers;
    std::array<datagram, datagram_batch> received;
    /// The address that the socket was bound to.
    endpoint bound;
    /// The groups that the socket has joined, as the program has named them.
    std::vector<endpoint> groups;
};

/// Sends the first of `datagrams`, and as many further ones as it can. `result` is their number, or the error of the
/// first. Never waits: if the kernel's send buffer is full, the result is -EAGAIN.
class send_to_op : public op {
public:
    send_to_op(function completed, std::span<const datagram> datagrams) noexcept
        : op(op_kind::send_to, completed), datagrams(datagrams) {}

    const std::span<const datagram> datagrams;
};

} // namespace phoenix::net
