// The ports of one protocol on all simulated machines.
//
// As on Linux, each address has its own ports, and a wildcard socket occupies its port on all addresses. Sockets with
// `reuse_port` can share a port. The two endpoints determine which of them receives a connection or datagram. UDP
// sockets with `reuse_address` can share a port too, and the newest one receives. A connected socket comes first.
#pragma once

#include <phoenix/net/driver.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/sim/plan.hpp>
#include <phoenix/net/socket_options.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

namespace phoenix::net::sim {

class connection_end;

/// The address of a listener or UDP socket.
struct binding {
    /// The port is 0 until one is assigned.
    endpoint local;
    bool reuse_port;
    bool v6_only;
    /// Only UDP sockets set these two. `peer` has no address until the socket is connected.
    bool reuse_address = false;
    endpoint peer = {};
};

/// A listening port of a simulated machine.
class listening : public binding {
public:
    listening(const endpoint& local, const listener_options& options) noexcept
        : binding{local, options.reuse_port, options.v6_only}, options(options) {}

    [[nodiscard]] bool is_full() const noexcept {
        return arrived.size() >= static_cast<std::size_t>(options.backlog);
    }

    const listener_options options;
    /// Connections that were not accepted yet.
    std::deque<std::shared_ptr<connection_end>> arrived;
    accept_op* accepting = nullptr;
};

class port_table {
public:
    explicit port_table(std::uint64_t seed) noexcept : seed_(seed) {}

    /// Registers a socket. Port 0 is replaced by a free port. Returns false if the port is in use or no port is free.
    [[nodiscard]] bool bind(node_number node, binding& who);

    void unbind(node_number node, const binding& who) noexcept;

    [[nodiscard]] std::uint16_t next_outgoing(node_number node);

    /// Returns the socket that receives a connection or a unicast datagram; null if there is none.
    [[nodiscard]] binding* receiver_at(node_number node, const endpoint& to, const endpoint& from) const;

    /// Returns all sockets whose address matches `to`, except those that are connected to another peer than `from`.
    [[nodiscard]] std::vector<binding*> receivers_at(node_number node, const endpoint& to,
                                                     const endpoint& from) const;

    /// Returns the machines that have a socket on this port, in ascending order.
    [[nodiscard]] std::vector<node_number> machines_at(std::uint16_t port) const;

private:
    using position = std::pair<node_number, std::uint16_t>;

    [[nodiscard]] bool is_free(node_number node, const binding& who, bool may_share) const;

    const std::uint64_t seed_;
    /// The sockets of each port, in order of registration.
    std::map<position, std::vector<binding*>> bound_;
    /// The port assigned last, on each machine.
    std::map<node_number, std::uint16_t> last_;
};

} // namespace phoenix::net::sim
