// Connects to an address on behalf of a dialer, and opens a session. Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/endpoint.hpp>
#include <phoenix/net/task.hpp>

#include "transport/dialer.hpp"
#include "transport/handshaker.hpp"
#include "transport/mesh_state.hpp"
#include "transport/session_acceptor.hpp"
#include "transport/session_host.hpp"

#include <cstddef>
#include <set>

namespace phoenix::replication {

class session_opener final : public session_connector {
public:
    /// All arguments must outlive this object.
    session_opener(mesh_state& state, handshaker& handshakes, session_host& host,
                   const session_acceptor& acceptor) noexcept
        : state_(state), handshaker_(handshakes), host_(host), acceptor_(acceptor) {}

    [[nodiscard]] net::task<dial_result> connect(net::endpoint where, net::nanoseconds deadline) override;

    void targets_changed() noexcept override { state_.handler.targets_changed(); }

private:
    class claim;

    /// `secret` is the index of the cluster secret to use (handshake::moment::secret).
    [[nodiscard]] net::task<dial_result> connect_with(net::endpoint where, net::nanoseconds deadline,
                                                      std::size_t secret);
    [[nodiscard]] net::task<dial_result> open(frame_stream frames, net::endpoint where, std::size_t secret);

    mesh_state& state_;
    handshaker& handshaker_;
    session_host& host_;
    const session_acceptor& acceptor_;
    /// The peer processes that this node has dialled and is now opening a session with. Any other dialled connection to
    /// one of them is refused.
    std::set<crdt::replica_id> claimed_;
};

} // namespace phoenix::replication
