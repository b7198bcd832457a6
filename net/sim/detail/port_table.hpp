// The ports of all simulated machines: listeners, and the ports for outgoing connections.
//
// As on Linux, each address has its own ports, and a wildcard listener occupies its port on all addresses. Listeners
// with `reuse_port` can share a port. The two endpoints of a connection determine which listener receives it.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/op.hpp>
#include <phoenix/net/sim/node_number.hpp>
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

/// A listening port of a simulated machine.
class listening {
public:
    listening(const endpoint& local, const listener_options& options) noexcept
        : local(local), options(options) {}

    [[nodiscard]] bool is_full() const noexcept {
        return arrived.size() >= static_cast<std::size_t>(options.backlog);
    }

    /// The port is 0 until one is assigned.
    endpoint local;
    const listener_options options;
    /// Connections that were not accepted yet.
    std::deque<std::shared_ptr<connection_end>> arrived;
    accept_op* accepting = nullptr;
};

class port_table {
public:
    explicit port_table(std::uint64_t seed) noexcept : seed_(seed) {}

    /// Registers a listener. Port 0 is replaced by a free port. Returns false if the port is in use or no port is free.
    [[nodiscard]] bool listen(node_number node, listening& who);

    void stop_listening(node_number node, const listening& who) noexcept;

    [[nodiscard]] std::uint16_t next_outgoing(node_number node);

    /// Returns the listener that receives a connection; null if there is none.
    [[nodiscard]] listening* listener_at(node_number node, const endpoint& to, const endpoint& from) const;

private:
    using position = std::pair<node_number, std::uint16_t>;

    [[nodiscard]] bool is_free(node_number node, const listening& who, bool may_share) const;

    const std::uint64_t seed_;
    /// The listeners of each port, in order of registration.
    std::map<position, std::vector<listening*>> listening_;
    /// The port assigned last, on each machine.
    std::map<node_number, std::uint16_t> last_;
};

} // namespace phoenix::net::sim
