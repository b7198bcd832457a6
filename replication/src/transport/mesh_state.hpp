// The options and tables that the parts of a mesh share.
#pragma once

#include <phoenix/net/loop.hpp>
#include <phoenix/replication/detail/close_reason.hpp>
#include <phoenix/replication/options.hpp>
#include <phoenix/replication/status.hpp>

#include "transport/handshake.hpp"
#include "transport/link_credentials.hpp"
#include "transport/mesh_handler.hpp"
#include "transport/own_address.hpp"
#include "transport/refusal_list.hpp"
#include "transport/session_table.hpp"

#include <memory>

namespace phoenix::replication {

class frame_recorder;

struct mesh_state {
    /// `owner` and `user` must outlive the state. Throws errc::invalid_options, and like link_credentials.
    mesh_state(net::loop& owner, handshake_options identity, session_options options, mesh_handler& user);

    /// Calls mesh_handler::fenced() if the peer closed the connection because another process has this node's id.
    void check_fenced(const session_closed& closed) const;

    net::loop& loop;
    handshake_options who;
    session_options options;
    mesh_handler& handler;
    session_table sessions;
    own_address address;
    refusal_list refusals;
    mesh_counters counters;
    /// Null if TLS is off.
    std::unique_ptr<link_credentials> credentials;
    /// Null unless frames are recorded.
    frame_recorder* recorder = nullptr;
};

} // namespace phoenix::replication
