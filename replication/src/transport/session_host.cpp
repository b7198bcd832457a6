#include "transport/session_host.hpp"

#include <phoenix/config.hpp>
#include <phoenix/net/error.hpp>
#include <phoenix/net/loop.hpp>
#include <phoenix/net/stream.hpp>
#include <phoenix/net/tls/context.hpp>
#include <phoenix/replication/detail/identity.hpp>
#include <phoenix/replication/detail/scope_exit.hpp>

#include "transport/backoff.hpp"
#include "transport/session_constants.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

namespace phoenix::replication {

namespace {

constexpr net::nanoseconds hold_down_min = std::chrono::seconds(4);

/// True if a session has ended because its data was altered or invalid, or because a certificate is no longer accepted.
[[nodiscard]] bool is_alarming(const std::exception_ptr& end) {
    if (const auto closed = failure_as<session_closed>(end)) {
        return closed->reason() == close_reason::altered || closed->reason() == close_reason::tls_failed ||
               closed->reason() == close_reason::protocol_violation;
    }
    const auto error = failure_as<std::system_error>(end);
    return error && error->code().category() == net::tls_category() &&
           error->code() != net::tls_errc::truncated;
}

/// Returns no endpoint if the connection has failed already.
[[nodiscard]] net::endpoint local_end_of(frame_stream& frames) {
    try {
        return frames.connection().plain_socket()->local_endpoint();
    } catch (const std::system_error&) {
        return {};
    }
}

[[nodiscard]] std::string describe_session(const session& which) {
    return fmt::format("session with node {}{} at {}", to_string(which.peer().replica),
                       which.relay() != 0 ? fmt::format(" through node {}", which.relay()) : "",
                       which.address());
}

} // namespace

/// Owns a session. The destructor removes the session and notifies the mesh_handler, unless run() has done so.
class session_host::owned_session {
public:
    owned_session(session_host& host, std::unique_ptr<session> talk) noexcept
        : host_(&host), talk_(std::move(talk)) {}

    owned_session(owned_session&&) noexcept = default;
    owned_session& operator=(owned_session&&) = delete;

    ~owned_session() {
        if (talk_ != nullptr) {
            host_->retire(*talk_, "not started");
        }
    }

    [[nodiscard]] session& operator*() const noexcept { return *talk_; }

    [[nodiscard]] session* operator->() const noexcept { return talk_.get(); }

private:
    session_host* host_;
    std::unique_ptr<session> talk_;
};

void session_host::hold_down::relayed(net::monotonic_time now, bool has_stalled) noexcept {
    const net::monotonic_time moved = std::exchange(moved_at, net::monotonic_time::min());
    if (now - hold_down_max < moved) {
        pause = std::max(hold_down_min, doubled(pause, hold_down_max));
    } else if (has_stalled || moved != net::monotonic_time::min()) {
        pause = has_stalled ? hold_down_min : net::nanoseconds(0);
    } else {
        return;
    }
    until = net::later(now, pause);
}

net::task<greeting> session_host::open(frame_stream& frames, link_route route, std::size_t secret) {
    std::optional<crdt::replica_id> claim;
    const scope_exit release([&] {
        if (claim) {
            claimed_.erase(*claim);
        }
    });
    std::uint64_t movable = 0;
    session_id earlier{};
    const handshaker::admission admit = [&](const crdt::replica_id& peer) {
        std::optional<handshake_refused> refusal = state_.sessions.check(peer, route);
        const session* const present = state_.sessions.find(peer);
        // A silent relay might never deliver the rest of its data.
        if (route.relay == 0 && present != nullptr && present->relay() != 0 && !present->is_silent()) {
            movable = present->peer().session_number;
            if (!refusal && state_.loop.now() < holds_[peer.node].until) {
                refusal.emplace(close_reason::replaced, "the direct path has failed soon after its last use, "
                                                        "so the link stays with its relay for a while");
            }
        }
        earlier = present != nullptr ? present->id() : session_id{};
        if (refusal || route.relay != 0 || (route.side == handshake::side::acceptor && movable == 0)) {
            return refusal;
        }
        if (claimed_.insert(peer).second) {
            claim = peer;
        } else {
            refusal.emplace(close_reason::replaced,
                            fmt::format("node {} is opening a session with node {} on another connection",
                                        state_.who.self.node, peer.node));
        }
        return refusal;
    };
    const std::function<std::uint64_t()> movable_session = [&movable] {
        return movable;
    };
    const net::endpoint local = state_.address.is_undecided() ? local_end_of(frames) : net::endpoint();
    frames.set_recorder(state_.recorder, route.address);
    greeting met = co_await handshaker_.greet(frames, route.side, secret, admit, movable_session);
    const session* const present = met.welcomed ? state_.sessions.find(met.peer) : nullptr;
    if (route.relay != 0 && present != nullptr && present->relay() == 0 && present->id() != earlier) {
        // The peer gives up the detour for this session, too.
        met.refusal.emplace(close_reason::replaced, "a direct connection has overtaken the relayed one");
    } else if (met.welcomed) {
        if (!met.welcomed->is_admin_client() && state_.address.learn(local)) {
            state_.handler.targets_changed();
        }
        met.refusal = met.welcomed->moved_session != 0 ? move(std::move(frames), *met.welcomed, route)
                                                       : start(std::move(frames), *met.welcomed, route);
    }
    co_return met;
}

std::optional<handshake_refused> session_host::move(frame_stream frames, const session_peer& peer,
                                                    const link_route& route) {
    session* const present = state_.sessions.find(peer.replica);
    std::optional<handshake_refused> refusal = state_.sessions.check(peer.replica, route);
    if (present == nullptr || present->peer().session_number != peer.moved_session || present->is_ending()) {
        refusal.emplace(close_reason::replaced, "the relayed session has ended during its move");
    }
    if (refusal) {
        static_cast<void>(frames.try_write(refusal->bye()));
        return refusal;
    }
    state_.loop.log(
        net::log_level::info, session_component, "link_direct",
        fmt::format("the session with node {} moves from its relay, node {}, to {}", to_string(peer.replica),
                    present->relay(), route.address),
        {{"node", state_.who.self.node}, {"peer", peer.replica.node}, {"address", route.address}});
    present->move_to(std::move(frames), route);
    holds_[peer.replica.node].moved_at = state_.loop.now();
    state_.refusals.erase(peer.replica.node);
    state_.handler.targets_changed();
    return std::nullopt;
}

std::optional<handshake_refused> session_host::start(frame_stream frames, const session_peer& peer,
                                                     const link_route& route) {
    PHOENIX_ASSERT(children_ != nullptr, "sessions start while the mesh runs");
    owned_session talk(*this,
                       std::make_unique<session>(state_.loop, session_id{++sessions_made_}, std::move(frames),
                                                 peer, route, state_.options, observer_));
    std::optional<handshake_refused> refusal = admit(*talk, route);
    if (refusal) {
        talk->end(*refusal);
    }
    children_->spawn(run(std::move(talk), !refusal));
    return refusal;
}

std::optional<handshake_refused> session_host::admit(session& added, const link_route& route) {
    const crdt::replica_id& peer = added.peer().replica;
    // The handshake made the same check, but another connection may have become a session since.
    if (std::optional<handshake_refused> refusal = state_.sessions.check(peer, route)) {
        return refusal;
    }
    session* const present = state_.sessions.find(peer);
    const bool replaces_direct = present != nullptr && present->relay() == 0;
    try {
        if (present != nullptr) {
            close(*present, close_reason::replaced,
                  "a later connection between the same nodes replaces this one");
        }
        state_.sessions.insert(added);
        state_.handler.session_up(added);
    } catch (const handshake_refused& e) {
        state_.sessions.erase(added, e.what());
        return e;
    } catch (const std::exception& e) {
        state_.sessions.erase(added, e.what());
        return handshake_refused(close_reason::protocol_violation, e.what());
    }
    continue_counts(added);
    if (route.relay != 0) {
        holds_[peer.node].relayed(state_.loop.now(), replaces_direct);
    }
    state_.refusals.erase(peer.node);
    // This may be the node that failed before it named itself. If not, that node is listed again at its next attempt.
    state_.refusals.erase(0);
    ++state_.counters.sessions;
    // An operator must be able to tell when the last client without encryption has gone.
    const link_protection protection = added.connection().protection();
    const bool is_readable =
        protection == link_protection::none || protection == link_protection::authenticated;
    state_.loop.log(
        added.peer().is_admin_client() && !is_readable ? net::log_level::debug : net::log_level::info,
        session_component, "link_up",
        describe_session(added) + (added.side() == handshake::side::dialer ? ", dialled" : ", accepted") +
            (is_readable ? ", not encrypted" : ""),
        {{"node", state_.who.self.node},
         {"peer", peer.node},
         {"incarnation", peer.incarnation},
         {"address", added.address()},
         {"relay", added.relay()},
         {"dialled", added.side() == handshake::side::dialer}});
    return std::nullopt;
}

void session_host::continue_counts(session& added) noexcept {
    const auto earlier = std::ranges::find(ended_, added.peer().replica, &ended_session::peer);
    if (earlier != ended_.end()) {
        added.set_earlier(earlier->total);
        state_.counters.ended_received_bytes -= earlier->total.received_bytes;
        state_.counters.ended_sent_bytes -= earlier->total.sent_bytes;
        *earlier = {};
    }
}

net::task<> session_host::run(owned_session talk, bool is_admitted) {
    std::exception_ptr end;
    try {
        co_await talk->run(state_.handler);
    } catch (...) {
        end = std::current_exception();
    }
    const std::optional<session_closed> closed = failure_as<session_closed>(end);
    retire(*talk, net::message_of(end), closed ? std::optional(closed->reason()) : std::nullopt);
    if (net::loop::is_cancellation(end)) {
        std::rethrow_exception(end);
    }
    log_end(*talk, end, is_admitted);
    if (closed) {
        state_.check_fenced(*closed);
    }
}

void session_host::log_end(const session& gone, const std::exception_ptr& end, bool was_admitted) const {
    const std::string who = describe_session(gone);
    const std::string why = net::message_of(end);
    if (!was_admitted) {
        state_.loop.log(net::log_level::debug, session_component, "link_duplicate",
                        fmt::format("no {}: {}", who, why),
                        {{"node", state_.who.self.node}, {"address", gone.address()}, {"reason", why}});
        return;
    }
    // A replacement is normal if two nodes dial each other.
    const auto closed = failure_as<session_closed>(end);
    const bool is_usual =
        gone.peer().is_admin_client() || (closed && closed->reason() == close_reason::replaced);
    // A guest that stops is banned, too. One that is removed against its will has a message of its own.
    const bool has_guest = codec::is_guest(gone.peer().replica.node) || codec::is_guest(state_.who.self.node);
    const bool is_guest_gone = has_guest && closed && closed->reason() == close_reason::banned;
    const net::log_level level = is_alarming(end) && !is_guest_gone ? net::log_level::warning
                                 : is_usual                         ? net::log_level::debug
                                                                    : net::log_level::info;
    state_.loop.log(level, session_component, "link_down", who + " ended: " + why,
                    {{"node", state_.who.self.node},
                     {"peer", gone.peer().replica.node},
                     {"address", gone.address()},
                     {"reason", why}});
}

void session_host::retire(session& gone, const std::string& why, std::optional<close_reason> reason) {
    if (state_.sessions.erase(gone, why, reason)) {
        const session::traffic total = gone.total();
        ended_[next_ended_++ % ended_.size()] = {gone.peer().replica, total};
        state_.counters.ended_received_bytes += total.received_bytes;
        state_.counters.ended_sent_bytes += total.sent_bytes;
        state_.handler.session_down(gone, why);
    }
}

void session_host::close(session& which, close_reason reason, const std::string& text) {
    retire(which, text, reason);
    which.end(session_closed(reason, text));
}

void session_host::close_all(close_reason reason, const std::string& text) {
    for (session* const each : state_.sessions.all()) {
        close(*each, reason, text);
    }
}

void session_host::cut(node_id node) {
    for (session* const each : state_.sessions.all()) {
        if ((each->relay() != 0 ? each->relay() : each->peer().replica.node) == node) {
            close(*each, close_reason::cut,
                  fmt::format("node {} was told to have no link to node {}", state_.who.self.node, node));
        }
    }
    state_.sessions.set_cut(node, true);
}

} // namespace phoenix::replication
