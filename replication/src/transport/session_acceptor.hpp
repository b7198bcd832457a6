// Listens, and opens sessions on accepted connections. Refusals are logged, and listed in mesh_state::refusals.
//
//   session_acceptor acceptor(state, host);
//   acceptor.listen(endpoint);                         // throws if the address is not available
//   acceptor.run_in(children);
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>

#include "transport/handshaker.hpp"
#include "transport/mesh_state.hpp"
#include "transport/session_host.hpp"
#include "transport/socket_transport.hpp"
#include "transport/transport.hpp"

#include <memory>
#include <string>
#include <vector>

namespace phoenix::replication {

class session_acceptor {
public:
    /// All arguments must outlive this object.
    session_acceptor(mesh_state& state, session_host& host) noexcept : state_(state), host_(host) {}

    session_acceptor(const session_acceptor&) = delete;
    session_acceptor& operator=(const session_acceptor&) = delete;

    void listen(const net::endpoint& local);

    [[nodiscard]] std::vector<net::endpoint> local_endpoints() const;

    /// True if a connection from `source` to `target` reaches a port of this node without leaving the machine.
    [[nodiscard]] bool is_local(const net::endpoint& source, const net::endpoint& target) const;

    /// Accepts connections in the scope `children` until the scope is cancelled. A listener that fails ends the scope.
    void run_in(net::scope& children);

private:
    [[nodiscard]] net::task<> accept(std::unique_ptr<transport> connection);
    void log_failure(const greeting& met, const transport& connection, const std::string& address);
    void record_refusal(const greeting& met, const std::string& address);

    mesh_state& state_;
    session_host& host_;
    std::vector<transport_listener> listeners_;
};

} // namespace phoenix::replication
