// Runs the sessions of a node, and calls the mesh_handler when one begins or ends.
//
//   session_host host(state, handshakes);
//   host.run_in(children);
//   const greeting met = co_await host.open(frames, route, 0);
//
// Use only on the loop's thread.
#pragma once

#include <phoenix/crdt/replica.hpp>
#include <phoenix/net/scope.hpp>
#include <phoenix/net/task.hpp>
#include <phoenix/replication/detail/close_reason.hpp>

#include "transport/frame_stream.hpp"
#include "transport/handshaker.hpp"
#include "transport/mesh_state.hpp"
#include "transport/session.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <optional>
#include <set>
#include <string>

namespace phoenix::replication {

class session_host {
public:
    session_host(mesh_state& state, handshaker& handshakes) noexcept
        : state_(state), handshaker_(handshakes) {}

    session_host(const session_host&) = delete;
    session_host& operator=(const session_host&) = delete;

    /// Sets the scope in which sessions run, and their observer. Call once, before open().
    void run_in(net::scope& children, route_observer& observer) noexcept {
        children_ = &children;
        observer_ = &observer;
    }

    /// Runs the handshake on a new socket. If the peer is admitted, takes `frames` for a new session, or for the relayed
    /// one that moves to it. See handshaker::greet().
    [[nodiscard]] net::task<greeting> open(frame_stream& frames, link_route route, std::size_t secret);

    void close(session& which, close_reason reason, const std::string& text);

    void close_all(close_reason reason, const std::string& text);

    /// Ends the sessions that use the direct link to a node, and refuses new ones.
    void cut(node_id node);

    /// A move to the direct path counts as failed if the link needs a relay again within this time. It is also the
    /// longest pause before the next move.
    static constexpr net::nanoseconds hold_down_max = std::chrono::minutes(1);

    /// Lets the relayed link to a node move at once. If that move fails, the next pause is still longer.
    void release_hold_down(node_id node) noexcept {
        if (const auto found = holds_.find(node); found != holds_.end()) {
            found->second.until = net::monotonic_time::min();
        }
    }

private:
    class owned_session;

    /// These two send and return the reason if the peer is refused.
    [[nodiscard]] std::optional<handshake_refused> start(frame_stream frames, const session_peer& peer,
                                                         const link_route& route);
    [[nodiscard]] std::optional<handshake_refused> move(frame_stream frames, const session_peer& peer,
                                                        const link_route& route);
    [[nodiscard]] std::optional<handshake_refused> admit(session& added, const link_route& route);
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

    /// A direct path can pass the handshake and then stall, as with a wrong MTU. Without a pause that grows, it would
    /// displace the working relay again and again.
    struct hold_down {
        net::monotonic_time moved_at = net::monotonic_time::min();
        net::nanoseconds pause{0};
        /// No session moves before this time.
        net::monotonic_time until = net::monotonic_time::min();

        /// `has_stalled` is true if the relayed session replaces a direct one.
        void relayed(net::monotonic_time now, bool has_stalled) noexcept;
    };

    mesh_state& state_;
    std::map<node_id, hold_down> holds_;
    handshaker& handshaker_;
    /// The processes with which a direct connection is past its check, if it was dialled or would move a session. Other
    /// such connections are refused, since the two ends could otherwise choose different ones.
    std::set<crdt::replica_id> claimed_;
    /// A ring buffer of the most recently ended sessions.
    std::array<ended_session, 64> ended_{};
    std::size_t next_ended_ = 0;
    net::scope* children_ = nullptr;
    route_observer* observer_ = nullptr;
    std::uint64_t sessions_made_ = 0;
};

} // namespace phoenix::replication
