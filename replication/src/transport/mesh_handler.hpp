// The interface through which a mesh (mesh.hpp) calls the class that uses it.
#pragma once

#include "transport/handshaker.hpp"
#include "transport/session.hpp"

#include <cstdint>
#include <string>

namespace phoenix::replication {

class mesh_handler : public session_receiver, public cluster_view {
public:
    /// Called when a session begins. If this throws, the peer is refused, and session_down() is not called.
    virtual void session_up(session& added) = 0;

    /// Called when a session ends. `why` is a human-readable reason.
    virtual void session_down(session& gone, const std::string& why) noexcept = 0;

    /// Called when an authenticated peer refuses this node because a later process has the same node id.
    /// `highest` is the highest incarnation of this node that the peer knows.
    virtual void fenced(std::uint64_t highest) = 0;

    /// Called after a handshake with greeting::is_mismatch at an address that this node has dialled. Incoming
    /// connections are not reported, since any stranger can cause such a refusal.
    virtual void mismatched(const greeting& /*met*/, const std::string& /*address*/) {}

    /// Called when the watched file has replaced the secrets. `preferred` is the first of them.
    virtual void secret_changed(const std::string& /*preferred*/) {}

    /// Called when the result of mesh::targets() changes. If the only reason is that a session has begun or ended,
    /// session_up() or session_down() is called instead.
    virtual void targets_changed() noexcept {}
};

} // namespace phoenix::replication
