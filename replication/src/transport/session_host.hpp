// Runs the sessions of a node, and calls the mesh_handler when one begins or ends.
//
//   session_host host(state);
//   host.run_in(children);
//   const auto refusal = host.start(std::move(frames), peer, side, address);
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/close_reason.hpp>

#include "transport/frame_stream.hpp"
#include "transport/handshake.hpp"
#include "transport/mesh_state.hpp"
#include "transport/session.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <string>

namespace phoenix::replication {

class session_host {
public:
    explicit session_host(mesh_state& state) noexcept : state_(state) {}

    session_host(const session_host&) = delete;
    session_host& operator=(const session_host&) = delete;

    /// Sets the scope in which sessions run. Call once, before start().
    void run_in(net::scope& children) noexcept { children_ = &children; }

    /// Starts a session after a complete handshake. If the peer is refused, sends and returns the reason.
    [[nodiscard]] std::optional<handshake_refused> start(frame_stream frames, const session_peer& peer,
                                                         handshake::side side, const std::string& address);

    void close(session& which, close_reason reason, const std::string& text);

    void close_all(close_reason reason, const std::string& text);

    void cut(node_id node);

private:
    class owned_session;

    [[nodiscard]] std::optional<handshake_refused> admit(session& added);
    [[nodiscard]] net::task<> run(owned_session talk, bool is_admitted);
    void retire(session& gone, const std::string& why, std::optional<close_reason> reason = std::nullopt);
    void log_end(const session& gone, const std::exception_ptr& end, bool was_admitted) const;

    /// Carries over the byte counts from the previous session with the same peer process. If two nodes dial each other,
    /// the first session often carries most of the data before the second one replaces it.
    void continue_counts(session& added) noexcept;

    struct ended_session {
        crdt::replica_id peer;
        session::traffic total;
    };

    mesh_state& state_;
    /// A ring buffer of the most recently ended sessions.
    std::array<ended_session, 64> ended_{};
    std::size_t next_ended_ = 0;
    net::scope* children_ = nullptr;
    std::uint64_t sessions_made_ = 0;
};

} // namespace phoenix::replication
