// A UDP socket of a simulated machine.
//
// Each datagram travels by itself, so it may overtake others. It is lost if its link is not open or is overloaded, if
// no socket wants it, or if that socket's buffer is full. All machines share one network for multicasts and broadcasts.
// Machines have no IPv6 address on that network, so an IPv6 multicast comes from the sender's IPv4 address. A
// machine that is running tells a connected sender if no socket has the port, as ICMP does.
#pragma once

#include <phoenix/net/detail/udp_op.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/sim/journal.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/socket_options.hpp>

#include "sim/port_table.hpp"

#include <cstddef>
#include <deque>
#include <set>
#include <vector>

namespace phoenix::net::sim {

class sim_driver;
class world_core;

/// True for 255.255.255.255, and for the last addresses of the machines' network and of the loopback network.
[[nodiscard]] bool is_broadcast(const endpoint& address) noexcept;

class udp_end : public binding {
public:
    udp_end(sim_driver& owner, const endpoint& local, const udp_options& options);

    /// Returns 0, or a negated errno.
    [[nodiscard]] int connect(const endpoint& address);

    /// Each returns the result of the operation. A receive that must wait returns -EAGAIN.
    [[nodiscard]] int receive(recv_from_op& operation);
    [[nodiscard]] int send(const send_to_op& operation);

    /// The waiting receive, or null.
    recv_from_op* receiving = nullptr;
    /// The groups that the socket has joined, each with the socket's port.
    std::set<endpoint> groups;

private:
    struct packet {
        std::vector<std::byte> data;
        endpoint from;
        endpoint to;
        bool is_from_connected = false;
    };

    /// Returns datagram::local for a datagram that was sent to `asked`.
    [[nodiscard]] endpoint address_for_answers(const endpoint& asked) const noexcept;

    /// Sets the addresses of a packet for `receiver`. `source` is datagram::local. Returns 0, or a negated errno.
    [[nodiscard]] int route(const endpoint& receiver, const endpoint& source, packet& out) const;

    /// Returns 0, or a negated errno.
    [[nodiscard]] int send(const datagram& message);
    void send_over_link(const packet& sent, node_number there);
    /// Returns true if a socket of the machine has taken the packet.
    static bool arrive(world_core& all, const packet& arrived, node_number here, node_number there);
    /// Tells the sender that no socket of the machine `there` has wanted the packet.
    static void refuse(world_core& all, const packet& unwanted, node_number here, node_number there);
    bool take(const packet& arrived, const endpoint& destination);
    void wake_receiver();

    sim_driver& owner_;
    const udp_options options_;
    /// True if the socket was bound to a wildcard address, which connect() replaces.
    const bool was_wildcard_;
    /// The error for the next receive or send, as a negated errno; 0 if there is none.
    int failure_ = 0;
    /// Size of the receive buffer, and the part of it that `arrived_` occupies.
    const std::size_t capacity_;
    std::size_t occupied_ = 0;
    std::deque<packet> arrived_;
};

} // namespace phoenix::net::sim
