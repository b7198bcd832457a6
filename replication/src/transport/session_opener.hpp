// Connects to an address on behalf of a dialer or the router, and opens a session. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/task.hpp>

#include "transport/dialer.hpp"
#include "transport/mesh_state.hpp"
#include "transport/session_acceptor.hpp"
#include "transport/session_host.hpp"

#include <cstddef>

namespace phoenix::replication {

class session_opener final : public session_connector {
public:
    /// All arguments must outlive this object.
    session_opener(mesh_state& state, session_host& host, const session_acceptor& acceptor) noexcept
        : state_(state), host_(host), acceptor_(acceptor) {}

    [[nodiscard]] net::task<dial_result> connect(net::endpoint where, net::nanoseconds deadline) override {
        return connect(where, deadline, 0);
    }

    /// Like connect(), but refuses all other nodes.
    [[nodiscard]] net::task<dial_result> connect_to(node_id expected, const net::endpoint& where) {
        return connect(where, state_.options.connect_deadline, expected);
    }

    void targets_changed() noexcept override { state_.handler.targets_changed(); }

private:
    [[nodiscard]] net::task<dial_result> connect(net::endpoint where, net::nanoseconds deadline,
                                                 node_id expected);
    /// `secret` is the index of the cluster secret to use (handshake::moment::secret).
    [[nodiscard]] net::task<dial_result> connect_with(net::endpoint where, net::nanoseconds deadline,
                                                      node_id expected, std::size_t secret);
    [[nodiscard]] dial_result conclude(const greeting& met, const link_route& route);

    mesh_state& state_;
    session_host& host_;
    const session_acceptor& acceptor_;
};

} // namespace phoenix::replication
